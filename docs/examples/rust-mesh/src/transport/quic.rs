//! One QUIC connection to each peer, and one stream for each message.
use super::{Link, Sender, IDLE_TIMEOUT, KEEP_ALIVE, MESSAGE_BYTES_MAX, REDIAL_AFTER};
use crate::Result;
use quinn::rustls::{pki_types::PrivatePkcs8KeyDer, RootCertStore};
use quinn::{Connection, Endpoint};
use sha2::{Digest, Sha256};
use std::sync::{atomic::Ordering::Relaxed, Arc};
use std::{net::SocketAddr, time::Duration};

const SERVER_NAME: &str = "mesh";
/// An Ed25519 key in PKCS #8 is this, and then its seed.
const PKCS8_PREFIX: &str = "302e020100300506032b657004220420";

pub fn start(listen: SocketAddr, cluster: &str, links: Vec<Link>, received: Sender) -> Result<()> {
    let endpoint = endpoint(listen, cluster)?;
    for link in links {
        tokio::spawn(keep_sending(endpoint.clone(), link));
    }
    tokio::spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            tokio::spawn(receive(incoming, received.clone()));
        }
    });
    Ok(())
}

/// For tests only: the TLS key follows from the cluster's name. Each message has its own signature.
fn endpoint(listen: SocketAddr, cluster: &str) -> Result<Endpoint> {
    let key = PrivatePkcs8KeyDer::from([hex::decode(PKCS8_PREFIX)?, Sha256::digest(cluster).to_vec()].concat());
    let pair = rcgen::KeyPair::from_pkcs8_der_and_sign_algo(&key, &rcgen::PKCS_ED25519)?;
    let certificate = rcgen::CertificateParams::new(vec![SERVER_NAME.into()])?.self_signed(&pair)?.der().clone();

    let mut limits = quinn::TransportConfig::default();
    limits.max_idle_timeout(Some(IDLE_TIMEOUT.try_into()?));
    limits.keep_alive_interval(Some(KEEP_ALIVE)).initial_rtt(Duration::from_millis(50));
    let limits = Arc::new(limits);

    let mut roots = RootCertStore::empty();
    roots.add(certificate.clone())?;
    let mut client = quinn::ClientConfig::with_root_certificates(Arc::new(roots))?;
    client.transport_config(limits.clone());
    let mut server = quinn::ServerConfig::with_single_cert(vec![certificate], key.into())?;
    server.transport_config(limits);

    let mut endpoint = Endpoint::server(server, listen)?;
    endpoint.set_default_client_config(client);
    Ok(endpoint)
}

async fn keep_sending(endpoint: Endpoint, mut link: Link) -> Result<()> {
    loop {
        if let Ok(connection) = endpoint.connect(link.peer, SERVER_NAME)?.await {
            link.is_lost.store(false, Relaxed);
            let _ = send(connection, &mut link).await;
            link.is_lost.store(true, Relaxed);
        }
        tokio::time::sleep(REDIAL_AFTER).await;
    }
}

async fn send(connection: Connection, link: &mut Link) -> Result<()> {
    while let Some(message) = link.queue.recv().await {
        connection.open_uni().await?.write_all(&message).await?;
    }
    Ok(())
}

async fn receive(incoming: quinn::Incoming, received: Sender) -> Result<()> {
    let connection = incoming.await?;
    loop {
        if let Ok(message) = connection.accept_uni().await?.read_to_end(MESSAGE_BYTES_MAX).await {
            received.send(message).await?;
        }
    }
}
