//! The control API. This file exists only for the harness.
use crate::mesh::{GossipMessage, Mesh};
use crate::{state::Op, Result};
use serde_json::{json, Value};
use sha2::{Digest, Sha256};
use std::{collections::BTreeSet, sync::Arc};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const BODY_BYTES_MAX: usize = 1 << 24;

fn route(mesh: &Mesh, method: &str, target: &str, body: &[u8]) -> Result<(u16, Value)> {
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    Ok(match (method, path, path.strip_prefix("/objects/")) {
        ("GET", "/status", _) => (200, json!({"state": "serving"})),
        ("GET", "/digest", _) => (200, digest(mesh)),
        ("GET", _, Some(object)) if query == "type=gset" => (200, json!({"value": read(mesh, object)})),
        ("POST", "/operations", _) => match mesh.add(adds_in(&serde_json::from_slice(body)?)?) {
            Ok(()) => (200, json!({})),
            Err(error) => (409, json!({"error": error.to_string()})),
        },
        ("POST", "/lie", _) => (200, json!({"sent": lie(mesh, &serde_json::from_slice(body)?)?})),
        _ => (404, json!({"error": "no such route or type"})),
    })
}

fn digest(mesh: &Mesh) -> Value {
    let state = mesh.state.lock().unwrap();
    let values: BTreeSet<_> = state.data.iter().map(|op| (&op.object, &op.element)).collect();
    json!({"root": state.merkle_root.to_string(), "digest": hex::encode(Sha256::digest(format!("{values:?}")))})
}

fn read(mesh: &Mesh, object: &str) -> Vec<Value> {
    let state = mesh.state.lock().unwrap();
    let elements: BTreeSet<_> = state.data.iter().filter(|op| op.object == object).map(|op| &op.element).collect();
    elements.iter().filter_map(|element| serde_json::from_str(element).ok()).collect()
}

fn adds_in(request: &Value) -> Result<Vec<Op>> {
    let mut adds = vec![];
    for operation in request["operations"].as_array().ok_or("no operations")? {
        let (object, value) = (operation["object"].as_str().ok_or("no object")?, &operation["value"]);
        if operation["type"] != "gset" || operation["action"] != "add" || !(value.is_i64() || value.is_string()) {
            return Err("only adds to a gset".into());
        }
        adds.push(Op { object: object.into(), element: value.to_string(), ..Op::default() });
    }
    Ok(adds)
}

/// Sends one lie to each peer, and returns the number of sent messages. The node itself keeps none of the adds.
fn lie(mesh: &Mesh, request: &Value) -> Result<usize> {
    let author = &mesh.registry.self_id;
    let seq = mesh.state.lock().unwrap().next_seq(author);
    let seal = |add| mesh.seal(GossipMessage::Delta { delta: vec![Op { author: author.clone(), seq, ..add }] });
    let mut sealed: Vec<_> = adds_in(request)?.into_iter().map(seal).collect();
    let mut sent = 0;
    if request["lie"] == "bad-signature" {
        sealed.iter_mut().for_each(|message| message[0] ^= 1);
    }
    for (index, peer) in mesh.registry.get_random_peers(usize::from(u8::MAX)).iter().enumerate() {
        let messages = match request["lie"].as_str() {
            Some("bad-signature") => sealed.clone(),
            Some("equivocate") => sealed.get(index % 2).cloned().into_iter().collect(),
            Some("replay") => mesh.last_heard.lock().unwrap().values().cloned().collect(),
            _ => return Err("no such lie".into()),
        };
        for message in messages {
            sent += usize::from(mesh.transport.send_message(peer.addr, message).is_ok());
        }
    }
    Ok(sent)
}

/// Answers the requests of one HTTP/1.1 connection.
async fn talk(stream: TcpStream, authorization: String, mesh: Arc<Mesh>) -> Result<()> {
    stream.set_nodelay(true)?;
    let mut stream = BufReader::new(stream);
    loop {
        let mut head = String::new();
        while stream.read_line(&mut head).await? > "\r\n".len() {}
        let headers = || head.lines().filter_map(|line| line.split_once(": "));
        let header = |name| headers().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
        let mut body = vec![0; header("content-length").unwrap_or("0").parse::<usize>()?.min(BODY_BYTES_MAX)];
        stream.read_exact(&mut body).await?;

        let mut words = head.split_whitespace();
        let (method, target) = words.next().zip(words.next()).ok_or("closed")?;
        let (status, answer) = if header("authorization") == Some(&authorization) {
            route(&mesh, method, target, &body).unwrap_or_else(|error| (400, json!({"error": error.to_string()})))
        } else {
            (401, json!({"error": "no token"}))
        };
        let answer = answer.to_string();
        let reply = format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{answer}", answer.len());
        stream.write_all(reply.as_bytes()).await?;
    }
}

pub async fn serve(listener: TcpListener, token: String, mesh: Arc<Mesh>) {
    while let Ok((stream, _)) = listener.accept().await {
        tokio::spawn(talk(stream, format!("Bearer {}", token.trim()), mesh.clone()));
    }
}
