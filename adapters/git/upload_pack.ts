// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The client side of `git upload-pack` in protocol version 0, which every git server speaks: it
 * reads the refs, and requests one commit without its history.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../../lib/base/errors.ts";
import type { Slicer } from "../../lib/base/slicer.ts";
import { type GitLimits, malformed, tooLarge } from "./limits.ts";

/** The hash function of a repository's object IDs. */
export type ObjectFormat = "sha1" | "sha256";

/** The commit that a ref points to, and the features of the server. */
export interface ResolvedRef {
  readonly commit: string;
  /** The object to request: the commit, or an annotated tag of it. */
  readonly wanted: string;
  readonly format: ObjectFormat;
  readonly capabilities: ReadonlySet<string>;
}

const OBJECT_ID = /^(?:[0-9a-f]{40}|[0-9a-f]{64})$/;
const Band = { pack: 1, progress: 2, error: 3 } as const;

/** Reads packets (pkt-lines), and counts all bytes against the download limit. */
export class PacketReader {
  #chunks: AsyncIterator<Uint8Array>;
  #pending: Buffer = Buffer.alloc(0);
  #total = 0;

  constructor(
    chunks: AsyncIterator<Uint8Array>,
    readonly limits: GitLimits,
    readonly slicer: Slicer,
  ) {
    this.#chunks = chunks;
  }

  /** Continues with the response to a request. */
  continueWith(chunks: AsyncIterator<Uint8Array>): void {
    this.#chunks = chunks;
  }

  /** The next packet, or `undefined` for the flush packet that ends a section. */
  async read(): Promise<Buffer | undefined> {
    await this.slicer.pause();
    const header = (await this.#take(4)).toString("latin1");
    if (header === "0000") return undefined;
    const length = /^[0-9a-f]{4}$/i.test(header) ? parseInt(header, 16) : 0;
    if (length < 4) throw malformed("a packet has no valid length");
    const packet = await this.#take(length - 4);
    if (packet.toString("latin1", 0, 4) === "ERR ") throw refusal("notFound", packet.subarray(4));
    return packet;
  }

  async #take(length: number): Promise<Buffer> {
    const parts: Uint8Array[] = [this.#pending];
    for (let size = this.#pending.length; size < length;) {
      const { done, value } = await this.#chunks.next();
      if (done) throw new CodedError("unavailable", "the git server's response ended early");
      size += value.length;
      this.#total += value.length;
      const { downloadBytes } = this.limits;
      if (this.#total > downloadBytes) throw tooLarge("the download", downloadBytes);
      parts.push(value);
    }
    const all = parts.length === 1 ? this.#pending : Buffer.concat(parts);
    this.#pending = all.subarray(length);
    return all.subarray(0, length);
  }
}

function refusal(code: "notFound" | "unavailable", text: Buffer): CodedError {
  return new CodedError(code, `the git server reports: ${text.toString("utf8", 0, 500).trim()}`);
}

/**
 * Reads the advertised refs and finds a branch, a tag, a full ref name or a full commit ID. An
 * empty `ref` selects the default branch.
 */
export async function resolveRef(reader: PacketReader, ref: string): Promise<ResolvedRef> {
  const names = ref === "" ? ["HEAD"] : [ref, `refs/heads/${ref}`, `refs/tags/${ref}`];
  const found = new Map<string, string>();
  let capabilities = new Set<string>();
  let packet = await reader.read();
  if (packet?.toString().startsWith("# service=")) {
    await reader.read();
    packet = await reader.read();
  }
  for (; packet !== undefined; packet = await reader.read()) {
    const [line = "", features] = packet.toString().trimEnd().split("\0");
    if (features !== undefined) capabilities = new Set(features.split(" "));
    const [id = "", name = ""] = line.split(" ");
    if (OBJECT_ID.test(id) && names.includes(name.replace(/\^\{\}$/, ""))) found.set(name, id);
  }
  const format = capabilities.has("object-format=sha256") ? "sha256" : "sha1";
  const id = ref.toLowerCase();
  if (OBJECT_ID.test(id)) return { commit: id, wanted: id, format, capabilities };
  for (const name of names) {
    const wanted = found.get(name);
    if (wanted === undefined) continue;
    return { commit: found.get(`${name}^{}`) ?? wanted, wanted, format, capabilities };
  }
  const missing = ref === "" ? "default branch" : `branch or tag "${ref}"`;
  throw new CodedError("notFound", `the repository has no ${missing}`);
}

function packetOf(line: string): string {
  return `${(line.length + 5).toString(16).padStart(4, "0")}${line}\n`;
}

/** The request for one commit. A server that can filter leaves out files too large to be read. */
export function packRequest(
  { wanted, format, capabilities }: ResolvedRef,
  { fileBytes }: GitLimits,
): Uint8Array<ArrayBuffer> {
  const required = ["shallow", "side-band-64k"];
  const missing = required.find((name) => !capabilities.has(name));
  if (missing !== undefined) {
    throw new CodedError("unsupported", `the git server lacks the capability "${missing}"`);
  }
  const optional = ["multi_ack_detailed", "ofs-delta", "no-progress", "filter"];
  const used = [...required, ...optional, `object-format=${format}`]
    .filter((name) => capabilities.has(name));
  const lines = [`want ${wanted} ${used.join(" ")}`, "deepen 1"];
  if (used.includes("filter")) lines.push(`filter blob:limit=${fileBytes + 1}`);
  return new TextEncoder().encode(`${lines.map(packetOf).join("")}0000${packetOf("done")}`);
}

/** Reads the response to {@linkcode packRequest}, and returns the pack file. */
export async function receivePack(reader: PacketReader): Promise<Buffer> {
  while (await reader.read() !== undefined) {
    // The first section lists the commits whose parents are left out.
  }
  let pack = Buffer.alloc(0);
  let size = 0;
  for (let packet; (packet = await reader.read()) !== undefined;) {
    if (packet[0] === Band.error) throw refusal("unavailable", packet.subarray(1));
    if (packet[0] !== Band.pack) continue;
    if (size + packet.length > pack.length) {
      pack = Buffer.concat(
        [pack],
        Math.min(2 * (size + packet.length), reader.limits.downloadBytes),
      );
    }
    size += packet.copy(pack, size, 1);
  }
  return pack.subarray(0, size);
}
