//! The options of the command line. docs/examples/causes.md describes the bugs that the last three avoid.

#[derive(Clone, Default)]
pub struct Options {
    /// `--undo`: a client may also ask for undo and redo.
    pub undo: bool,
    /// `--sync`: some runs deliver by the sync protocol.
    pub sync: bool,
    /// `--cleanup`: a rich text deletes redundant marks while it hears.
    pub cleanup: bool,
    /// `--utf16`: offsets count the units of UTF-16, as in Yjs, in place of bytes.
    pub utf16: bool,
    /// `--retry`: after each message, the updates that yrs has kept back are tried again.
    pub retry: bool,
    /// `--handshake-first`: a peer gets new updates only after the answer to its state vector.
    pub handshake_first: bool,
    /// `--without=ACTION`: no client asks for this action, such as `paste` or `remove`.
    pub without: Vec<String>,
}

impl Options {
    pub fn parse(words: impl Iterator<Item = String>) -> Result<Self, String> {
        let mut options = Options::default();
        for word in words {
            if let Some(action) = word.strip_prefix("--without=") {
                options.without.push(action.to_string());
                continue;
            }
            match word.as_str() {
                "--undo" => options.undo = true,
                "--sync" => options.sync = true,
                "--cleanup" => options.cleanup = true,
                "--utf16" => options.utf16 = true,
                "--retry" => options.retry = true,
                "--handshake-first" => options.handshake_first = true,
                _ => return Err(format!("{word} is not an option; src/options.rs lists them")),
            }
        }
        Ok(options)
    }
}
