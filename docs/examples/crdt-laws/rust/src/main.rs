//! A shared type of yrs for the laws: `cargo run -- TYPE [OPTION ...]`.

mod connections;
mod options;
mod replica;
mod serve;
mod types;

use serde_json::json;

use options::Options;
use replica::YrsReplica;
use types::{SharedType, array::Array, map::Map, rich_text::RichText, text::Text};

fn main() -> Result<(), String> {
    let mut words = std::env::args().skip(1);
    let type_name = words.next().unwrap_or_default();
    let options = Options::parse(words)?;
    match type_name.as_str() {
        "text" => serve_type::<Text>(options),
        "rich-text" => serve_type::<RichText>(options),
        "array" => serve_type::<Array>(options),
        "map" => serve_type::<Map>(options),
        _ => return Err("the first argument must be text, rich-text, array or map".into()),
    }
    Ok(())
}

fn serve_type<T: SharedType>(options: Options) {
    let mut about = json!({
        "order": "buffered",
        "save": true,
        "hear_returns_updates": options.cleanup,
    });
    if options.sync {
        about["sync"] = json!("connections");
    }
    serve::serve(about, |me| YrsReplica::<T>::new(me, options.clone()));
}
