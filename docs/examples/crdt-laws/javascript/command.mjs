// Reads a command such as `node yjs.mjs text --undo`: the name of a type, and options that are on or off.
import { parseArgs } from "node:util";

export function readCommand(types, optionNames) {
  const options = Object.fromEntries(optionNames.map((name) => [name, { type: "boolean" }]));
  const { positionals, values } = parseArgs({ options, allowPositionals: true });
  const [type] = positionals;
  if (!Object.hasOwn(types, type)) {
    throw new Error(`the type is ${type}; it must be one of ${Object.keys(types).join(", ")}`);
  }
  return { type, options: values };
}
