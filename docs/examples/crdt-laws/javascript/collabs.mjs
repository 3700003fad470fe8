// A document of Collabs for the laws: `node collabs.mjs text`, or another type of collabs-types.mjs.
//   --causal    asks for a network with causal order, because Collabs can apply an update too early
//   --no-merge  loads a saved state only at a restart, and never into a document that is in use
import { CRuntime } from "@collabs/collabs";
import { types } from "./collabs-types.mjs";
import { readCommand } from "./command.mjs";
import { requestsFor } from "./requests.mjs";
import { decode, encode, serve } from "./serve.mjs";

const { type, options } = readCommand(types, ["causal", "no-merge"]);

class Replica {
  constructor(me) {
    this.me = me;
    this.open(0);
  }

  // Collabs needs a new id at each start. A random one would keep runs from repeating.
  open(restarts) {
    this.restarts = restarts;
    this.runtime = new CRuntime({ debugReplicaID: `${this.me}-${restarts}` });
    this.content = new types[type](this.runtime);
  }

  requests(fresh) {
    return requestsFor[type](this.value(), fresh);
  }

  do([action, ...details]) {
    let update;
    this.runtime.on("Send", (event) => (update = encode(event.message)), { once: true });
    this.runtime.transact(() => this.content[action](...details));
    return { update };
  }

  hear({ update, state }) {
    if (update) this.runtime.receive(decode(update));
    else this.runtime.load(decode(state));
  }

  tell() {
    return { state: encode(this.runtime.save()) };
  }

  value() {
    return this.content.value();
  }

  save() {
    return { state: encode(this.runtime.save()), restarts: this.restarts };
  }

  load({ state, restarts }) {
    this.open(restarts + 1);
    this.runtime.load(decode(state));
  }
}

serve(Replica, { order: options.causal ? "causal" : "buffered", save: true, tell: !options["no-merge"] });
