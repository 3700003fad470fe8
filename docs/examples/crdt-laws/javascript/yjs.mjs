// A document of Yjs for the laws: `node yjs.mjs text`, or another type of yjs-types.mjs.
//   --undo   also offers undo and redo
//   --retry  tries the updates that Yjs has kept back again after each message, because Yjs can forget them
import * as Y from "yjs";
import { readCommand } from "./command.mjs";
import { requestsFor, undoRequests } from "./requests.mjs";
import { decode, encode, serve } from "./serve.mjs";
import { Connection } from "./yjs-connection.mjs";
import { types } from "./yjs-types.mjs";

const { type, options } = readCommand(types, ["undo", "retry"]);
const CLIENT = "client"; // the origin of the updates that undo takes back

class Replica {
  constructor(me) {
    this.me = me;
    this.doc = new Y.Doc();
    this.doc.clientID = 0; // see `do`
    this.content = new types[type](this.doc);
    if (options.undo) {
      this.history = new Y.UndoManager(this.content.shared, { captureTimeout: 0, trackedOrigins: new Set([CLIENT]) });
    }
    this.connections = new Map();
    this.doc.on("update", (update) => {
      for (const connection of this.connections.values()) connection.passOn(update);
    });
  }

  requests(fresh) {
    const edits = requestsFor[type](this.value(), fresh);
    return this.history ? [...edits, ...undoRequests(this.history)] : edits;
  }

  do([action, ...details]) {
    // After a restart, a replica hears its own updates. If it had its id already, Yjs would print a warning on standard
    // output and take a random id. Runs would not repeat then.
    this.doc.clientID = this.me + 1;
    return this.ownUpdatesDuring(() => {
      if (action === "undo") this.history.undo();
      else if (action === "redo") this.history.redo();
      else this.doc.transact(() => this.content[action](...details), CLIENT);
    });
  }

  // After a merge, a rich text deletes the marks that have become redundant. The other replicas need these deletes.
  hear(message) {
    return this.ownUpdatesDuring(() => {
      Y.applyUpdate(this.doc, decode(message));
      if (options.retry) this.retry();
    });
  }

  retry() {
    const waiting = this.doc.store.pendingStructs;
    if (!waiting) return;
    this.doc.store.pendingStructs = null;
    Y.applyUpdateV2(this.doc, waiting.update);
  }

  // Returns one message with the updates that this replica has made during `work`, or null.
  ownUpdatesDuring(work) {
    const updates = [];
    const collect = (update, origin, doc, transaction) => {
      if (transaction.local) updates.push(update);
    };
    this.doc.on("update", collect);
    work();
    this.doc.off("update", collect);
    return updates.length > 0 ? encode(Y.mergeUpdates(updates)) : null;
  }

  tell() {
    return encode(Y.encodeStateAsUpdate(this.doc));
  }

  value() {
    return this.content.value();
  }

  sync_start(peer) {
    this.connections.set(peer, new Connection(this.doc));
  }

  sync_send(peer) {
    const message = this.connections.get(peer).nextMessage();
    return message ? encode(message) : null;
  }

  sync_receive([peer, message]) {
    this.connections.get(peer).receive(decode(message));
    if (options.retry) this.retry();
  }
}

// A rich text can lose a mark if a delete overtakes other updates (yjs-lost-mark.mjs), so it gets the causal order.
const isRich = type === "rich-text";
serve(Replica, { order: isRich ? "causal" : "buffered", sync: "connections", hear_returns_updates: isRich });
