// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates and restores etcd snapshots. A snapshot holds the database of a real etcd, or a database
 * header followed by the emulated Kubernetes objects.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import type { NodeRecord, NodeTable } from "../kubernetes/node_table.ts";
import type { ObjectTable } from "../kubernetes/objects.ts";
import type { RealCluster } from "../kubernetes/real/cluster.ts";

/** An uploaded snapshot. */
export interface Upload {
  readonly isDatabase: boolean;
  readonly hasChecksum: boolean;
  /** Restores etcd from the snapshot. */
  restore(): Promise<void>;
}

const PAGE_BYTES = 4096;
const BOLT_MARK = 0xed0cdaed;
/** Enough for the nodes of the largest emulated cluster. The rest of a file is padding. */
const HEAD_BYTES = 8 << 20;

/** The content of one cluster's etcd. */
export class EtcdContent {
  /** An emulated database is padded to this size. */
  sizeBytes = 0;
  /** Each chunk of padding begins with these bytes, and continues with zeros. */
  padding: Uint8Array = new Uint8Array();
  /** The chunk size of a snapshot. Talos uses 1 KiB, which costs the emulator far more CPU. */
  pieceBytes = 32_768;
  /** Fault injection: the number of snapshots that are truncated without an error. */
  cutSnapshots = 0;
  /** Incremented whenever the data is lost. */
  generation = 0;
  readonly #nodes: NodeTable;
  readonly #objects: ObjectTable;
  readonly #real: RealCluster | undefined;

  constructor(nodes: NodeTable, objects: ObjectTable, real: RealCluster | undefined) {
    this.#objects = objects;
    this.#nodes = nodes;
    this.#real = real;
  }

  /** Deletes all data. Called when the last member has lost its data. */
  clear(): void {
    this.generation++;
    this.#nodes.clear();
    this.#objects.replaceAll([]);
    this.#real?.wipe();
  }

  /** Returns a snapshot of the current database, in chunks. */
  async read(): Promise<{ size: number; pieces: Iterable<Uint8Array> }> {
    const head = await this.#real?.database() ?? this.#emulated();
    const size = Math.ceil(Math.max(head.length, this.sizeBytes) / PAGE_BYTES) * PAGE_BYTES;
    const { padding, pieceBytes } = this;
    const pieces = function* () {
      for (let at = 0; at < size; at += pieceBytes) {
        const piece = new Uint8Array(Math.min(pieceBytes, size - at));
        piece.set((at < head.length ? head.subarray(at) : padding).subarray(0, piece.length));
        yield piece;
      }
    };
    return { size, pieces: pieces() };
  }

  #emulated(): Uint8Array {
    const page = Buffer.alloc(PAGE_BYTES);
    page.writeUInt32LE(BOLT_MARK, 16);
    page.writeUInt32LE(PAGE_BYTES, 24);
    const [nodes, objects] = [this.#nodes.list(), [...this.#objects.all]];
    return Buffer.concat([
      page,
      Buffer.from(`${JSON.stringify(nodes)}\0${JSON.stringify(objects)}\0`),
    ]);
  }

  /** Receives a snapshot. It is not validated until etcd starts from it. */
  async receive(messages: AsyncIterable<{ readonly bytes: Uint8Array }>): Promise<Upload> {
    const hash = createHash("sha256");
    const kept: Uint8Array[] = [];
    let tail = Buffer.alloc(0);
    let size = 0;
    for await (const { bytes } of messages) {
      if (this.#real !== undefined || size < HEAD_BYTES) kept.push(new Uint8Array(bytes));
      size += bytes.length;
      const open = Buffer.concat([tail, bytes]);
      hash.update(open.subarray(0, -32));
      tail = open.subarray(-32);
    }
    const file = Buffer.concat(kept);
    return {
      isDatabase: size > PAGE_BYTES && file.readUInt32LE(16) === BOLT_MARK,
      hasChecksum: hash.digest().equals(tail),
      restore: async () => {
        if (this.#real !== undefined) return await this.#real.restore(file);
        const [nodesText = "", objectsText = ""] = file.toString("utf8", PAGE_BYTES, size - 32)
          .split("\0", 2);
        const nodes: NodeRecord[] = JSON.parse(nodesText);
        const objects: [string, Tree][] = JSON.parse(objectsText || "[]");
        this.#objects.replaceAll(objects);
        for (const { spec, isReady, unschedulable, annotations = {} } of nodes) {
          this.#nodes.register(spec);
          this.#nodes.edit(spec.name, { isReady, unschedulable, annotations });
          this.#nodes.silence(spec.name);
        }
      },
    };
  }
}
