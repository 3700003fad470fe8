// The shared types of Yjs. Each class has a method for each action of its requests.

class Text {
  constructor(doc) {
    this.shared = doc.getText("shared");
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

class RichText extends Text {
  mark(place, count, key, value) {
    this.shared.format(place, count, { [key]: value });
  }

  unmark(place, count, key) {
    this.mark(place, count, key, null);
  }

  value() {
    return this.shared.toDelta();
  }
}

class List {
  constructor(doc) {
    this.shared = doc.getArray("shared");
  }

  insert(place, item) {
    this.paste(place, [item]);
  }

  paste(place, items) {
    this.shared.insert(place, items);
  }

  delete(place, count = 1) {
    this.shared.delete(place, count);
  }

  value() {
    return this.shared.toJSON();
  }
}

class KeyValueMap {
  constructor(doc) {
    this.shared = doc.getMap("shared");
  }

  put(key, value) {
    this.shared.set(key, value);
  }

  remove(key) {
    this.shared.delete(key);
  }

  value() {
    return this.shared.toJSON();
  }
}

export const types = {
  text: Text,
  "text-ranges": Text,
  "rich-text": RichText,
  list: List,
  "list-ranges": List,
  map: KeyValueMap,
};
