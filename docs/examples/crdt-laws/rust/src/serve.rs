//! Answers the calls of `laws` with the methods of a `Replica`. This file suits any library.

use std::collections::HashMap;
use std::io::stdin;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

pub type Bytes = Vec<u8>;

/// A method reports an error of the library by a panic, so `unwrap` is right there.
/// The methods with a body are optional: `about` says which of them a type has.
pub trait Replica {
    fn requests(&self, fresh: u32) -> Vec<Value>;
    /// The call `do`, whose name is a keyword of Rust.
    fn carry_out(&mut self, request: &Value) -> Option<Bytes>;
    fn hear(&mut self, message: &[u8]) -> Option<Bytes>;
    fn value(&self) -> Value;

    fn tell(&self) -> Bytes {
        unimplemented!("tell")
    }
    fn save(&self) -> Bytes {
        unimplemented!("save")
    }
    fn load(&mut self, _snapshot: &[u8]) -> Option<Bytes> {
        unimplemented!("load")
    }
    fn sync_start(&mut self, _peer: u32) {
        unimplemented!("sync_start")
    }
    fn sync_send(&mut self, _peer: u32) -> Option<Bytes> {
        unimplemented!("sync_send")
    }
    fn sync_receive(&mut self, _peer: u32, _message: &[u8]) {
        unimplemented!("sync_receive")
    }
}

pub fn serve<R: Replica>(about: Value, new_replica: impl Fn(u32) -> R) {
    let mut replicas = HashMap::new();
    for line in stdin().lines() {
        let call: Value = serde_json::from_str(&line.unwrap()).expect("a call is a line of JSON");
        // A panic may leave a replica broken. That does no harm, because the next run makes new replicas.
        let outcome = catch_unwind(AssertUnwindSafe(|| match call["method"].as_str().unwrap() {
            "about" => about.clone(),
            "new" => {
                let me = number(&call["me"]);
                replicas.insert(me, new_replica(me));
                Value::Null
            }
            method => {
                let replica = replicas.get_mut(&number(&call["me"])).expect("`new` comes first");
                call_method(replica, method, &call["argument"])
            }
        }));
        let answer = match outcome {
            Ok(result) => json!({"id": call["id"], "result": result}),
            Err(panic) => json!({"id": call["id"], "error": panic_message(&*panic)}),
        };
        println!("{answer}"); // Rust flushes standard output at the end of each line
    }
}

fn call_method(replica: &mut impl Replica, method: &str, argument: &Value) -> Value {
    match method {
        "requests" => json!(replica.requests(number(argument))),
        "do" => json!(replica.carry_out(argument).map(encode)),
        "hear" => json!(replica.hear(&decode(argument)).map(encode)),
        "value" => replica.value(),
        "tell" => json!(encode(replica.tell())),
        "save" => json!(encode(replica.save())),
        "load" => json!(replica.load(&decode(argument)).map(encode)),
        "sync_start" => {
            replica.sync_start(number(argument));
            Value::Null
        }
        "sync_send" => json!(replica.sync_send(number(argument)).map(encode)),
        "sync_receive" => {
            replica.sync_receive(number(&argument[0]), &decode(&argument[1]));
            Value::Null
        }
        _ => panic!("there is no method {method}"),
    }
}

fn panic_message(panic: &dyn std::any::Any) -> &str {
    if let Some(formatted) = panic.downcast_ref::<String>() {
        return formatted;
    }
    panic.downcast_ref::<&str>().unwrap_or(&"a panic without a message")
}

pub fn number(value: &Value) -> u32 {
    serde_json::from_value(value.clone()).unwrap()
}

fn encode(bytes: Bytes) -> String {
    BASE64_STANDARD.encode(bytes)
}

fn decode(text: &Value) -> Bytes {
    BASE64_STANDARD.decode(text.as_str().unwrap()).unwrap()
}
