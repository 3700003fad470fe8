// A document of Loro for the laws: `node loro.mjs text`, or another type of loro-types.mjs.
//   --undo    also offers undo and redo
//   --new-id  writes under a new id after each restart, which avoids a known panic
//   --jitter  gives the siblings of a tree random positions, because Loro mistreats siblings with equal positions
import { LoroDoc, UndoManager } from "loro-crdt";
import { readCommand } from "./command.mjs";
import { types } from "./loro-types.mjs";
import { requestsFor, undoRequests } from "./requests.mjs";
import { decode, encode, serve } from "./serve.mjs";

const { type, options } = readCommand(types, ["undo", "new-id", "jitter"]);
const REPLICAS_MAX = 26;
const JITTER_BYTES = 8;

class Replica {
  constructor(me) {
    this.id = me + 1;
    this.open(new LoroDoc());
  }

  open(doc) {
    this.doc = doc;
    this.content = new types[type](doc);
    if (options.jitter) this.content.shared.enableFractionalIndex(JITTER_BYTES);
  }

  requests(fresh) {
    const edits = requestsFor[type](this.value(), fresh);
    return this.history ? [...edits, ...undoRequests(this.history)] : edits;
  }

  do([action, ...details]) {
    const before = this.doc.oplogVersion();
    if (!this.hasWritten) this.beginWriting(before);
    if (action === "undo") this.history.undo();
    else if (action === "redo") this.history.redo();
    else this.content[action](...details);
    this.doc.commit();
    const update = this.doc.export({ mode: "update", from: before });
    before.free();
    return encode(update);
  }

  // The id is chosen late, because only the loaded version shows which ids this replica has used.
  beginWriting(version) {
    while (options["new-id"] && version.get(this.id)) this.id += REPLICAS_MAX;
    this.doc.setPeerId(this.id);
    if (options.undo) this.history = new UndoManager(this.doc, { mergeInterval: 0, maxUndoSteps: 10_000 });
    this.hasWritten = true;
  }

  hear(message) {
    this.doc.import(decode(message));
  }

  tell() {
    return this.save();
  }

  value() {
    return this.content.value();
  }

  save() {
    return encode(this.doc.export({ mode: "snapshot" }));
  }

  load(snapshot) {
    this.free();
    this.open(LoroDoc.fromSnapshot(decode(snapshot)));
  }

  free() {
    this.history?.free();
    this.content.shared.free();
    this.doc.free();
  }
}

serve(Replica, { order: "buffered", save: true });
