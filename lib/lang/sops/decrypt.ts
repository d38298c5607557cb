// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decrypts YAML and JSON files that SOPS has encrypted for age keys, and verifies their MAC.
 *
 * `age-encryption` opens the data key, and `@noble/ciphers` the values; this module only follows the
 * file format. The npm package `sops-age` does not verify the MAC, and reads only one document.
 *
 * No error quotes a key or a decrypted value.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { gcm } from "@noble/ciphers/aes.js";
import { armor, Decrypter, identityToRecipient } from "age-encryption";
import { CodedError } from "../../base/errors.ts";
import { listedNames } from "../../base/words.ts";
import { type ScalarNode, StepBudget, type YamlNode, type YamlText } from "../yaml/node.ts";
import { parseYaml } from "../yaml/parse.ts";
import { resolveScalar } from "../yaml/resolve.ts";
import { showText } from "../yaml/shown.ts";
import { ENCRYPTED, fieldOf, textOf } from "./detect.ts";
import type { SopsFile } from "./file.ts";

const OTHER_KEY_TYPES = ["pgp", "kms", "gcp_kms", "azure_kv", "hc_vault", "hckms"];
/** Each recipient costs a key exchange with each key. */
const LIMITS = { recipients: 64, keys: 16 };
/** The hash begins with these bytes if the MAC covers only the encrypted values. */
const ONLY_ENCRYPTED = createHash("sha256").update("sops").digest();

const encoder = new TextEncoder();

function refusal(problem: string): CodedError {
  return new CodedError("invalidArgument", `Cannot decrypt the SOPS file: ${problem}`);
}

/**
 * The keys in the text of an age key file.
 *
 * @throws CodedError `invalidArgument` if it has none, or a damaged one.
 */
export async function parseAgeKeys(text: string): Promise<string[]> {
  const words = text.replace(/#.*/g, "").toUpperCase().match(/AGE-SECRET-KEY-[\w-]*/g);
  const keys = [...new Set(words)];
  const refuse = (problem: string) =>
    new CodedError("invalidArgument", `The age key for SOPS ${problem}`);
  if (keys.length === 0) {
    throw refuse(
      "has no line that starts with AGE-SECRET-KEY-; SSH keys, plugins and passphrases are not supported",
    );
  }
  if (keys.length > LIMITS.keys) throw refuse(`has more than ${LIMITS.keys} keys`);
  for (const key of keys) {
    // The library's error would quote the key.
    await identityToRecipient(key).catch(() => Promise.reject(refuse("is incomplete or damaged")));
  }
  return keys;
}

function itemsOf(node: YamlNode | undefined): readonly YamlNode[] {
  return node?.kind === "seq" ? node.items : [];
}

/** The entries of the metadata that hold the data key for an age recipient. */
function recipientsOf(metadata: YamlNode | undefined): readonly YamlNode[] {
  const [group = metadata, another] = itemsOf(fieldOf(metadata, "key_groups"));
  if (another !== undefined) {
    throw refusal("it needs the keys of several key groups, which is not supported");
  }
  const all = itemsOf(fieldOf(group, "age"));
  const native = all.filter((each) => textOf(each, "recipient").startsWith("age1"));
  if (native.length > LIMITS.recipients) {
    throw refusal(`it has more than ${LIMITS.recipients} recipients`);
  }
  if (native.length > 0) return native;
  const types = OTHER_KEY_TYPES.filter((type) => itemsOf(fieldOf(group, type)).length > 0);
  const found = [...types, ...all.length > 0 ? ["SSH"] : []].join(" and ") || "unknown";
  throw refusal(
    `it is encrypted for ${found} keys, and only age keys are supported; add one with "sops rotate -i --add-age RECIPIENT FILE"`,
  );
}

async function openDataKey(metadata: YamlNode | undefined, keys: KeySource): Promise<Uint8Array> {
  const recipients = recipientsOf(metadata);
  const names = listedNames(
    recipients.map((each) => showText(textOf(each, "recipient")).slice(0, 80)),
  );
  const text = keys.read();
  if (text.trim() === "") throw refusal(`it needs the age key of ${names}; ${keys.advice}`);
  const decrypter = new Decrypter();
  for (const key of await parseAgeKeys(text)) decrypter.addIdentity(key);
  for (const recipient of recipients) {
    try {
      return await decrypter.decrypt(armor.decode(textOf(recipient, "enc")));
    } catch {
      // The entry is for another key.
    }
  }
  throw refusal(`no age key opens it, and it needs the key of ${names}; ${keys.advice}`);
}

/** Returns `undefined` if the value was changed or moved. */
function open(text: string, key: Uint8Array, associated: string): string | undefined {
  const [, data = "", iv = "", tag = ""] = ENCRYPTED.exec(text) ?? [];
  try {
    const sealed = Buffer.concat([data, tag].map((part) => Uint8Array.fromBase64(part)));
    const plain = gcm(key, Uint8Array.fromBase64(iv), encoder.encode(associated)).decrypt(sealed);
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(plain);
  } catch {
    return undefined;
  }
}

/** A number without an exponent, as SOPS hashes it. */
function decimalOf(value: number): string {
  if (!Number.isFinite(value)) return Number.isNaN(value) ? "NaN" : value > 0 ? "+Inf" : "-Inf";
  const [, sign, first = "", rest = "", power] = /^(-?)(\d)\.?(\d*)e(.+)$/.exec(String(value)) ??
    [];
  if (power === undefined) return Object.is(value, -0) ? "-0" : String(value);
  return Number(power) < 0
    ? `${sign}0.${"0".repeat(-Number(power) - 1)}${first}${rest}`
    : sign + first + rest.padEnd(Number(power), "0");
}

/** What a value adds to the MAC. */
function hashedTextOf(node: ScalarNode): string {
  const resolved = resolveScalar(node);
  if (resolved.type === "null") return "";
  if (resolved.type === "bool") return resolved.value ? "True" : "False";
  return resolved.type === "float" ? decimalOf(resolved.value) : String(resolved.value);
}

/** Decrypts the documents of one file in order, and hashes their values. Comments are dropped. */
class Walk {
  readonly hash = createHash("sha512");
  readonly encrypted = new Set<ScalarNode>();
  readonly #budget: StepBudget;

  constructor(readonly yaml: YamlText, readonly key: Uint8Array, readonly hashesAll: boolean) {
    this.#budget = new StepBudget(yaml);
    if (!hashesAll) this.hash.update(ONLY_ENCRYPTED);
  }

  /** @param path The keys that lead to the node, each followed by a colon. */
  visit(node: YamlNode, path: string): YamlNode {
    this.#budget.step();
    if (node.kind === "scalar") return this.#visitScalar(node, path);
    if (node.kind === "seq") {
      const isComment = (item: YamlNode) =>
        item.kind === "scalar" && ENCRYPTED.exec(item.text)?.[4] === "comment";
      return {
        ...node,
        items: node.items.filter((item) => !isComment(item)).map((item) => this.visit(item, path)),
      };
    }
    const entries = node.entries.filter(({ key }) => path !== "" || key !== "sops")
      .map((entry) => ({ ...entry, value: this.visit(entry.value, `${path}${entry.key}:`) }));
    return { ...node, entries };
  }

  #visitScalar(node: ScalarNode, path: string): ScalarNode {
    const type = ENCRYPTED.exec(node.text)?.[4];
    if (type === undefined) {
      if (this.hashesAll) this.hash.update(hashedTextOf(node));
      return node;
    }
    const text = open(node.text, this.key, path);
    const isPlain = ["int", "float", "bool"].includes(type);
    const value = type === "bool" ? text?.toLowerCase() : text;
    const plain = { ...node, text: value ?? "", isPlain, tag: undefined };
    // The type is not authenticated, and must not turn a secret into a value that is shown.
    if (
      text === undefined || isPlain && !["int", "float", "bool"].includes(resolveScalar(plain).type)
    ) {
      const { line } = this.yaml.position(node.offset);
      throw refusal(`the value in line ${line} was changed or moved without sops, or is not text`);
    }
    this.hash.update(type === "bool" ? hashedTextOf(plain) : text);
    this.encrypted.add(plain);
    return plain;
  }
}

/** Where the age keys come from. */
export interface KeySource {
  /** The text of a key file; "" if there is none. */
  read(): string;
  /** Says how to supply a key. */
  readonly advice: string;
}

/**
 * Decrypts a text for which `isSops()` holds.
 *
 * @throws CodedError `invalidArgument` without a fitting key, and if the file was changed.
 */
export async function decryptSops(text: string, keys: KeySource): Promise<SopsFile> {
  const yaml = parseYaml(text);
  // Every document repeats the metadata, and the MAC covers all of them.
  const metadata = yaml.roots.map(({ node }) => fieldOf(node, "sops")).find(Boolean);
  if (fieldOf(metadata, "mac") === undefined) {
    throw refusal('it has encrypted values but no "sops.mac"; restore the file as sops wrote it');
  }
  const key = await openDataKey(metadata, keys);
  const walk = new Walk(yaml, key, textOf(metadata, "mac_only_encrypted") !== "true");
  const documents = yaml.roots.map(({ node }) => walk.visit(node, ""))
    .filter((node) =>
      node.kind === "map" ? node.entries.length > 0 : node.kind === "seq" || node.text !== ""
    );
  const mac = open(textOf(metadata, "mac"), key, textOf(metadata, "lastmodified"));
  if (mac !== walk.hash.digest("hex").toUpperCase()) {
    throw refusal(
      'its MAC does not match, so it was changed without sops; restore it, and change it with "sops edit"',
    );
  }
  return {
    documents,
    encrypted: walk.encrypted,
    lineOf: ({ offset }) => yaml.position(offset).line,
  };
}
