// One end of a connection with the sync protocol of y-protocols.
// It first asks for what its document lacks. From then on, it passes on each update of the document.
import * as decoding from "lib0/decoding";
import * as encoding from "lib0/encoding";
import * as sync from "y-protocols/sync";

function rethrow(error) {
  throw error; // y-protocols would only log it
}

export class Connection {
  constructor(doc) {
    this.doc = doc;
    this.outbox = [];
    this.write((encoder) => sync.writeSyncStep1(encoder, doc));
  }

  // An update goes back even to the peer that has caused it, because it may include others that Yjs had kept back.
  passOn(update) {
    this.write((encoder) => sync.writeUpdate(encoder, update));
  }

  receive(message) {
    const decoder = decoding.createDecoder(message);
    this.write((answer) => sync.readSyncMessage(decoder, answer, this.doc, this, rethrow));
  }

  nextMessage() {
    return this.outbox.shift();
  }

  write(fill) {
    const encoder = encoding.createEncoder();
    fill(encoder);
    if (encoding.hasContent(encoder)) this.outbox.push(encoding.toUint8Array(encoder));
  }
}
