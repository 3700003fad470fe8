//! Lines of JSON over TCP, for peers and for clients.
//!
//! Two nodes share one connection, which the node with the lower id dials. Each connection is a session with a higher
//! number than the one before it. The replica ignores older sessions, so messages can be lost but never reordered.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{channel, Sender};
use std::thread;
use std::time::Duration;

use omnipaxos::messages::Message;
use serde::{Deserialize, Serialize};
use serde_json::{json, Value};

use crate::store::{Action, Command};

const PEER_PORT: u16 = 7000;
const CLIENT_PORT: u16 = 7001;
const REDIAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    Append(String, Action),
    Leader,
    TakeOver,
}

pub struct Session {
    pub number: u64,
    pub outbox: Sender<Message<Command>>,
}

pub enum Event {
    Connected { peer: u64, session: Session },
    Received { peer: u64, session: u64, message: Message<Command> },
    Asked { request: Request, reply: Sender<Value> },
}

/// The node with the id `id` has the address `addresses[id - 1]`.
pub fn start(id: u64, addresses: &[IpAddr], events: &Sender<Event>) -> io::Result<()> {
    let own_address = addresses[id as usize - 1];
    listen(TcpListener::bind((own_address, PEER_PORT))?, events.clone(), serve_peer);
    listen(TcpListener::bind((own_address, CLIENT_PORT))?, events.clone(), serve_client);
    for (peer, &address) in (1..).zip(addresses).skip(id as usize) {
        let events = events.clone();
        thread::spawn(move || {
            for number in 1.. {
                let _ = dial(id, peer, address, number, &events);
                thread::sleep(REDIAL);
            }
        });
    }
    Ok(())
}

fn listen(listener: TcpListener, events: Sender<Event>, serve: fn(TcpStream, u64, &Sender<Event>) -> io::Result<()>) {
    thread::spawn(move || {
        for (number, stream) in (1..).zip(listener.incoming().flatten()) {
            let events = events.clone();
            thread::spawn(move || serve(stream, number, &events));
        }
    });
}

fn dial(id: u64, peer: u64, address: IpAddr, number: u64, events: &Sender<Event>) -> io::Result<()> {
    let mut stream = TcpStream::connect_timeout(&(address, PEER_PORT).into(), Duration::from_secs(1))?;
    stream.write_all(&id.to_be_bytes())?;
    run_session(stream, peer, number, events)
}

fn serve_peer(mut stream: TcpStream, number: u64, events: &Sender<Event>) -> io::Result<()> {
    let mut peer = [0; 8];
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.read_exact(&mut peer)?;
    run_session(stream, u64::from_be_bytes(peer), number, events)
}

fn run_session(stream: TcpStream, peer: u64, number: u64, events: &Sender<Event>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    // The library sends heartbeats between all nodes, so a silent connection is broken.
    stream.set_read_timeout(Some(TIMEOUT))?;
    let (outbox, outgoing) = channel();
    let writer = stream.try_clone()?;
    thread::spawn(move || {
        let _ = outgoing.iter().try_for_each(|message| write_line(&writer, &message));
        let _ = writer.shutdown(Shutdown::Both);
    });
    let _ = events.send(Event::Connected { peer, session: Session { number, outbox } });
    for line in BufReader::new(&stream).lines().map_while(Result::ok) {
        let Ok(message) = serde_json::from_str(&line) else { break };
        let _ = events.send(Event::Received { peer, session: number, message });
    }
    stream.shutdown(Shutdown::Both)
}

fn serve_client(stream: TcpStream, _number: u64, events: &Sender<Event>) -> io::Result<()> {
    stream.set_nodelay(true)?;
    for line in BufReader::new(&stream).lines() {
        let request = serde_json::from_str(&line?)?;
        let (reply, replies) = channel();
        let _ = events.send(Event::Asked { request, reply });
        let answer = replies.recv_timeout(TIMEOUT).unwrap_or_else(|_| json!({"unknown": "not decided in time"}));
        write_line(&stream, &answer)?;
    }
    Ok(())
}

fn write_line(mut stream: &TcpStream, value: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(value)?;
    line.push(b'\n');
    stream.write_all(&line)
}
