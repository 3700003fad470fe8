//! One TCP connection to each peer. A message follows its length, and an empty one keeps the connection alive.
//!
//! The receiver answers each message with one byte. So the sender notices a dead connection as fast as QUIC does.
use super::{Link, Sender, IDLE_TIMEOUT, KEEP_ALIVE, MESSAGE_BYTES_MAX, REDIAL_AFTER};
use crate::Result;
use std::net::SocketAddr;
use std::sync::atomic::Ordering::Relaxed;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

pub async fn start(listen: SocketAddr, links: Vec<Link>, received: Sender) -> Result<()> {
    let listener = TcpListener::bind(listen).await?;
    for link in links {
        tokio::spawn(keep_sending(link));
    }
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(receive(stream, received.clone()));
        }
    });
    Ok(())
}

async fn keep_sending(mut link: Link) {
    loop {
        if let Ok(Ok(mut stream)) = timeout(IDLE_TIMEOUT, TcpStream::connect(link.peer)).await {
            link.is_lost.store(false, Relaxed);
            let _ = stream.set_nodelay(true);
            let (reader, writer) = stream.split();
            tokio::select! {
                _ = send(writer, &mut link) => {}
                _ = await_silence(reader) => {}
            }
            link.is_lost.store(true, Relaxed);
        }
        tokio::time::sleep(REDIAL_AFTER).await;
    }
}

async fn send(mut writer: WriteHalf<'_>, link: &mut Link) -> Result<()> {
    while let Some(message) = timeout(KEEP_ALIVE, link.queue.recv()).await.unwrap_or(Some(vec![])) {
        let length = u32::try_from(message.len())?.to_be_bytes();
        writer.write_all(&[&length[..], &message].concat()).await?;
    }
    Ok(())
}

async fn await_silence(mut reader: ReadHalf<'_>) {
    while let Ok(Ok(1..)) = timeout(IDLE_TIMEOUT, reader.read(&mut [0; 64])).await {}
}

async fn receive(mut stream: TcpStream, received: Sender) -> Result<()> {
    stream.set_nodelay(true)?;
    loop {
        let length = timeout(IDLE_TIMEOUT, stream.read_u32()).await?? as usize;
        if length > MESSAGE_BYTES_MAX {
            return Err("message too long".into());
        }
        let mut message = vec![0; length];
        stream.read_exact(&mut message).await?;
        stream.write_all(b"+").await?;
        if length > 0 {
            received.send(message).await?;
        }
    }
}
