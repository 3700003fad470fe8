// The types of Collabs. Each class has a method for each action of its requests.
import { CList, CRichText, CText, CValueList, CValueMap, CVar } from "@collabs/collabs";

class Text {
  constructor(runtime) {
    this.shared = runtime.registerCollab("shared", (init) => new CText(init));
  }

  insert(place, letters) {
    this.shared.insert(place, letters);
  }

  paste(place, word) {
    this.insert(place, word);
  }

  delete(place, count = 1) {
    this.shared.delete(place, count);
  }

  value() {
    return this.shared.toString();
  }
}

class RichText {
  constructor(runtime) {
    this.shared = runtime.registerCollab("shared", (init) => new CRichText(init, { noGrowAtEnd: ["link"] }));
  }

  // Collabs wants the marks of new letters from the editor. Here they are those of the letter before.
  insert(place, letters) {
    const marks = place > 0 ? this.shared.getFormat(place - 1) : {};
    this.shared.insert(place, letters, marks);
  }

  paste(place, word) {
    this.insert(place, word);
  }

  delete(place, count) {
    this.shared.delete(place, count);
  }

  mark(place, count, key, value) {
    this.shared.format(place, place + count, key, value);
  }

  unmark(place, count, key) {
    this.mark(place, count, key, undefined);
  }

  value() {
    return this.shared.formatted().map((range) => ({ insert: range.values, attributes: range.format }));
  }
}

class List {
  constructor(runtime) {
    this.shared = runtime.registerCollab("shared", (init) => new CValueList(init));
  }

  insert(place, item) {
    this.shared.insert(place, item);
  }

  paste(place, items) {
    this.shared.insert(place, ...items);
  }

  delete(place, count = 1) {
    this.shared.delete(place, count);
  }

  value() {
    return this.shared.slice();
  }
}

// Each element of a CList is a replicated type itself. Here it is a variable, so that `set` can replace its item.
class MovableList {
  constructor(runtime) {
    const makeElement = (init, item) => new CVar(init, item);
    this.shared = runtime.registerCollab("shared", (init) => new CList(init, makeElement));
  }

  insert(place, item) {
    this.shared.insert(place, item);
  }

  delete(place) {
    this.shared.delete(place);
  }

  // Collabs counts the target while the element still stands at its source.
  move(source, target) {
    this.shared.move(source, target > source ? target + 1 : target);
  }

  set(place, item) {
    this.shared.get(place).value = item;
  }

  value() {
    return this.shared.slice().map((element) => element.value);
  }
}

class KeyValueMap {
  constructor(runtime) {
    this.shared = runtime.registerCollab("shared", (init) => new CValueMap(init));
  }

  put(key, value) {
    this.shared.set(key, value);
  }

  remove(key) {
    this.shared.delete(key);
  }

  value() {
    return Object.fromEntries(this.shared.entries());
  }
}

export const types = {
  text: Text,
  "text-ranges": Text,
  "rich-text": RichText,
  list: List,
  "list-ranges": List,
  "movable-list": MovableList,
  map: KeyValueMap,
};
