// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds a large state by copying the resources of a small state that a real server wrote.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineConfig } from "../../resources/config/machine_config.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** The copy number replaces this many trailing characters of machine UUIDs and cluster names. */
const DIGITS = 4;

/** The number of resources that share one buffer, as resources loaded from a store do. */
const PIECE = 500;

const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");
const sha256 = (text: string): string => createHash("sha256").update(text, "latin1").digest("hex");

/** Yields `times` copies of each resource named after a machine or cluster, and the others once. */
export function* multiply(sample: readonly RawResource[], times: number): Iterable<RawResource[]> {
  const of = (...types: string[]) => sample.filter(({ metadata }) => types.includes(metadata.type));
  const names = of(Machine.type, Cluster.type).map(({ metadata }) => metadata.id);
  const configs = new Map(
    of(ClusterMachineConfig.type).map((raw) => textOf(raw.decode(ClusterMachineConfig.schema).data))
      .map((text) => [sha256(text), text]),
  );
  const words = new RegExp([...names, ...configs.keys()].join("|"), "g");
  // Replacements have the same length, so the protobuf messages need not be decoded.
  const renamed = (text: string, copy: number): string =>
    text.replace(words, (word) => {
      const config = configs.get(word);
      if (config !== undefined) return sha256(renamed(config, copy));
      return word.slice(0, -DIGITS) + copy.toString(16).padStart(DIGITS, "0");
    });
  for (const raw of sample) {
    const count = names.some((name) => raw.metadata.id.includes(name)) ? times : 1;
    const text = textOf(raw.message);
    for (let first = 0; first < count; first += PIECE) {
      const length = Math.min(PIECE, count - first);
      const memory = new Uint8Array(length * text.length);
      const writer = Buffer.from(memory.buffer);
      yield Array.from({ length }, (_, index) => {
        const start = index * text.length;
        writer.write(renamed(text, first + index), start, "latin1");
        return RawResource.fromMessage(memory, start, start + text.length);
      });
    }
  }
}
