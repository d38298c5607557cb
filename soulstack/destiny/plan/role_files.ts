// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the files of the repository that a host gets for a role, and decrypts Ansible Vault. @module */

import { Buffer } from "node:buffer";
import { basename, join } from "node:path/posix";
import { formatError } from "../../../lib/base/errors.ts";
import { sourceError, type SourcePosition } from "../finding.ts";
import { type ArchivedFile, packSync } from "../modules/ansible_archive.ts";
import { type Decrypt, toYamlText } from "../modules/ansible_inventory.ts";
import { MAX_PACKED_MIB, type SharedFile, shortenListing } from "../source/repository_files.ts";
import { hasVault, type PackedRole } from "../source/role_bundle.ts";
import { fileNamesOf, wordsOf } from "../source/role_uses.ts";

const INLINE = /!vault +\|[-+]?\s*\n( +\$ANSIBLE_VAULT;.*(?:\n +[\da-f]+\r?(?=\n|$))+)/g;
/** With these words, a role can find files whose names it does not have. */
const SEARCHES = ["playbook_dir", "fileglob", "with_fileglob", "filetree", "with_filetree"];

interface Packed {
  readonly archive: string;
  readonly encrypted: readonly ArchivedFile[];
}

const packed = new WeakMap<SharedFile, Packed | undefined>();

function pack(file: SharedFile): Packed | undefined {
  if (!packed.has(file)) {
    const files = file.read();
    packed.set(
      file,
      files && { archive: packSync(files).toBase64(), encrypted: files.filter(hasVault) },
    );
  }
  return packed.get(file);
}

/** The words of a host's name, and of its short name unless it is an address. */
function namesOf(host: string): string[] {
  const [short = ""] = host.split(".");
  return (/^\d+$/.test(short) ? [host] : [host, short]).map((name) => partsOf(name).join(" "));
}

function partsOf(name: string): string[] {
  return name.split(/[._-]/);
}

/** Counts the words of the longest of `names` that is in a file's name. */
function longestMatch(fileName: string, names: ReadonlySet<string>): number {
  const parts = partsOf(fileName);
  for (let length = parts.length; length > 0; length--) {
    for (let at = 0; at + length <= parts.length; at++) {
      if (names.has(parts.slice(at, at + length).join(" "))) return length;
    }
  }
  return 0;
}

/**
 * The repository may have the keys of other hosts, so a host gets only what its role can name, by its
 * own text or by `values`. Outside `files/`, that takes the whole name, or a value as its stem.
 * A file that is named after another host takes its whole name, which a list of peers does not give.
 */
export function selectFiles(
  { sharedFiles, unsent, bundle, isFullyRead, uses }: PackedRole,
  values: readonly string[],
  sid: string,
  otherHosts: readonly string[],
): { files: string[]; omittedFiles: string[]; encrypted: ArchivedFile[] } {
  const selected = {
    files: [] as string[],
    omittedFiles: [...unsent],
    encrypted: [] as ArchivedFile[],
  };
  const texts = sharedFiles.length > 0 ? values : [];
  const given = new Set([...texts.flatMap(wordsOf), ...texts.flatMap(fileNamesOf)]);
  const isNamed = (word: string) => uses.words.has(word) || given.has(word);
  const isCopied = ({ path }: SharedFile) => path.startsWith("files/");
  let room = (MAX_PACKED_MIB << 20) * 4 / 3 - bundle.archive.length;
  const ownNames = new Set(namesOf(sid));
  const otherNames = new Set(sharedFiles.length > 0 ? otherHosts.flatMap(namesOf) : []);
  const hasName = (file: SharedFile) => {
    const name = basename(file.path);
    const stem = name.replace(/(?<=.)\.[^.]*$/, "");
    if (longestMatch(name, otherNames) > longestMatch(name, ownNames)) {
      const isHostName = otherNames.has(partsOf(name).join(" "));
      return uses.fileNames.has(name) || given.has(name) && !isHostName;
    }
    if (isCopied(file)) return wordsOf(stem).every(isNamed);
    return uses.fileNames.has(name) || given.has(name) || given.has(stem);
  };
  const mayFindAny = !isFullyRead || SEARCHES.some(isNamed);
  const { named = [], others = [] } = Object.groupBy(
    sharedFiles,
    (e) => hasName(e) ? "named" : "others",
  );
  for (const file of [...named, ...others]) {
    const found = mayFindAny && isCopied(file) || hasName(file) ? pack(file) : undefined;
    if (found === undefined || found.archive.length > room) {
      for (const path of file.paths) selected.omittedFiles.push(path);
      continue;
    }
    room -= found.archive.length;
    selected.files.push(found.archive);
    selected.encrypted.push(...found.encrypted);
  }
  return { ...selected, omittedFiles: shortenListing(selected.omittedFiles) };
}

/** Returns the place of the first encrypted text in a file. */
export function placeOfVault({ root }: PackedRole, { path, bytes }: ArchivedFile): SourcePosition {
  const [before = ""] = Buffer.from(bytes).toString().split("$ANSIBLE_VAULT;");
  return { file: join(root, path), line: before.split("\n").length, column: 1 };
}

/** Returns the content in base64, and passes each secret to `hide`. Lines keep their numbers. */
export function decryptFile(
  role: PackedRole,
  file: ArchivedFile,
  decrypt: Decrypt,
  hide: (secret: string) => void,
): string {
  const text = Buffer.from(file.bytes).toString();
  try {
    if (text.startsWith("$ANSIBLE_VAULT;")) {
      const plain = Buffer.from(decrypt(text));
      for (const line of plain.toString().split("\n")) {
        hide(line.replace(/^[^:=]*[:=] *["']?|["']$/g, ""));
      }
      return plain.toBase64();
    }
    return Buffer.from(text.replace(INLINE, (all, vaultText: string) => {
      const secret = Buffer.from(decrypt(vaultText)).toString();
      hide(secret);
      return toYamlText(secret) + all.replace(/[^\n]/g, "");
    })).toBase64();
  } catch (error) {
    throw sourceError(placeOfVault(role, file), "secret_missing", formatError(error));
  }
}
