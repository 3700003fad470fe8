// A document of Automerge for the laws: `node automerge.mjs text`, or another type of automerge-types.mjs.
//   --reread  takes each value from the operations, and not from the object that Automerge updates by patches
import * as Automerge from "@automerge/automerge";
import { types } from "./automerge-types.mjs";
import { readCommand } from "./command.mjs";
import { requestsFor } from "./requests.mjs";
import { decode, encode, serve } from "./serve.mjs";

const { type, options } = readCommand(types, ["reread"]);
const content = types[type];
const NO_CLOCK = { time: 0 }; // the time is part of a change's hash, and runs must repeat

// All replicas begin with the same change. Otherwise each would make its own object, and only one object would win.
const origin = Automerge.save(Automerge.change(Automerge.init("00"), NO_CLOCK, (doc) => (doc.shared = content.empty)));

// Only a part of a peer's state outlives a connection: the changes that both ends are known to have.
const storePeer = (state) => encode(Automerge.encodeSyncState(state));
const loadPeer = (stored) => Automerge.decodeSyncState(decode(stored));

class Replica {
  constructor(me) {
    this.actor = (0x10 + me).toString(16);
    this.doc = Automerge.load(origin, { actor: this.actor });
    this.peers = new Map();
  }

  requests(fresh) {
    return requestsFor[type](this.value(), fresh);
  }

  do([action, ...details]) {
    this.doc = Automerge.change(this.doc, NO_CLOCK, (doc) => content[action](doc, ...details));
    return encode(Automerge.getLastLocalChange(this.doc));
  }

  hear(message) {
    this.doc = Automerge.loadIncremental(this.doc, decode(message));
  }

  tell() {
    return encode(Automerge.save(this.doc));
  }

  value() {
    const rereads = options.reread && type !== "rich-text"; // spans always come from the operations
    return content.value(rereads ? Automerge.toJS(this.doc) : this.doc);
  }

  save() {
    const peers = [...this.peers].map(([peer, state]) => [peer, storePeer(state)]);
    return { doc: this.tell(), peers };
  }

  load({ doc, peers }) {
    this.free();
    // A saved document includes the changes that still wait for earlier ones.
    this.doc = Automerge.load(decode(doc), { actor: this.actor, allowMissingChanges: true });
    this.peers = new Map(peers.map(([peer, stored]) => [peer, loadPeer(stored)]));
  }

  sync_start(peer) {
    const earlier = this.peers.get(peer);
    this.peers.set(peer, earlier ? loadPeer(storePeer(earlier)) : Automerge.initSyncState());
  }

  sync_send(peer) {
    const [state, message] = Automerge.generateSyncMessage(this.doc, this.peers.get(peer));
    this.peers.set(peer, state);
    return message ? encode(message) : null;
  }

  sync_receive([peer, message]) {
    const [doc, state] = Automerge.receiveSyncMessage(this.doc, this.peers.get(peer), decode(message));
    this.doc = doc;
    this.peers.set(peer, state);
  }

  free() {
    Automerge.free(this.doc);
  }
}

serve(Replica, { order: "buffered", save: true, sync: "connections" });
