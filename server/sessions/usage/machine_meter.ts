// SPDX-License-Identifier: AGPL-3.0-or-later

/** Samples one machine, and turns its counters into rates. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { ReportSchema } from "../../../proto/gen/batuta/usage_pb.ts";
import {
  countPods,
  type CpuTimes,
  readCpu,
  readDiskIo,
  readFilesystems,
  readInterfaces,
  readMemory,
  type Transferred,
  type UsageClient,
} from "../../../talos/usage.ts";
import { History, type Point } from "./history.ts";

/** A usage report before it is encoded. */
export type Report = Exclude<MessageInitShape<typeof ReportSchema>, { $typeName: string }>;

/** The optional parts of a sample. CPU and memory are always read. */
export interface Parts {
  readonly pods: boolean;
  /** Network traffic and disk I/O. */
  readonly io: boolean;
  readonly filesystems: boolean;
}

/** The machine's client, and the facts about it that the state already has. */
export interface Source {
  readonly client: UsageClient;
  /** Physical devices only, because bonds, bridges and partitions count the same bytes again. */
  readonly links: readonly string[];
  readonly disks: readonly string[];
  readonly maxPods: number | undefined;
}

/** The timeout of each call. */
export const CALL_TIMEOUT_MS = 5_000;

/** The kernel derives the boot time from its clock, so time adjustments move it slightly. */
const SAME_BOOT_MS = 10_000;

const MAX_ERROR = 300;

/** The number of calls that a sample makes. */
export function callsOf({ pods, io, filesystems }: Parts): number {
  return 2 + Number(pods) + 2 * Number(io) + Number(filesystems);
}

interface Counters {
  readonly atMs: number;
  readonly cpu: CpuTimes;
  readonly links: ReadonlyMap<string, Transferred> | undefined;
  readonly disks: ReadonlyMap<string, Transferred> | undefined;
}

/** The samples of one machine during one cluster membership. */
export class MachineMeter {
  readonly history = new History();
  /** When the pods were last counted. */
  podsAtMs = -Infinity;
  /** When the filesystems were last asked for. */
  filesystemsAtMs = -Infinity;
  #counters: Counters | undefined;
  #pods: number | undefined;
  #details: Pick<Report, "filesystems" | "interfaces"> = {};
  #error = "";
  #running: Promise<void> | undefined;

  /** @param membership Identifies the machine's time in its current cluster. */
  constructor(readonly membership: string) {}

  /** The last sample, unless it failed. */
  get current(): Point | undefined {
    return this.#counters && this.history.last;
  }

  /** How full `/var` was at its last sample. */
  get varPercent(): number | undefined {
    const { used = 0, size = 0 } =
      this.#details.filesystems?.find(({ mountedOn }) => mountedOn === "/var") ?? {};
    return size > 0 ? Math.floor(100 * Number(used) / Number(size)) : undefined;
  }

  /** The history, and the details of the last sample. */
  report(nowMs: number): Report {
    const bootTimeMs = this.#counters?.cpu.bootTimeMs ?? 0;
    return { ...this.#details, history: this.history.list(nowMs), error: this.#error, bootTimeMs };
  }

  /** Records that the machine gave no sample. One point marks the whole gap. */
  fail(nowMs: number, error: string): void {
    if (this.#counters !== undefined) this.history.add({ timeMs: nowMs });
    [this.#counters, this.#pods, this.podsAtMs] = [undefined, undefined, -Infinity];
    [this.#details, this.#error, this.filesystemsAtMs] = [{}, error.slice(0, MAX_ERROR), -Infinity];
  }

  /** Takes a sample, or waits for the sample in progress. Never throws. */
  sample(source: Source, parts: Parts, nowMs: () => number, signal: AbortSignal): Promise<void> {
    return this.#running ??= this.#read(source, parts, nowMs, signal).catch((error) =>
      this.fail(
        nowMs(),
        codeOf(error) === "deadlineExceeded"
          ? `The machine did not answer within ${CALL_TIMEOUT_MS / 1000} s`
          : formatError(error),
      )
    ).finally(() => this.#running = undefined);
  }

  async #read(source: Source, parts: Parts, nowMs: () => number, signal: AbortSignal) {
    const [{ client }, options] = [source, { signal, timeoutMs: CALL_TIMEOUT_MS }];
    // An optional part can fail by itself: for example, pods while the container runtime starts.
    const optional = <T>(isWanted: boolean, read: () => Promise<T>) =>
      isWanted ? read().catch(() => undefined) : undefined;
    // Counters are read when the calls arrive, however long the slowest reply takes.
    const atMs = nowMs();
    const [cpu, memory, pods, links, disks, filesystems] = await Promise.all([
      readCpu(client, options),
      readMemory(client, options),
      optional(parts.pods, () => countPods(client, options)),
      optional(parts.io, () => readInterfaces(client, source.links, options)),
      optional(parts.io, () => readDiskIo(client, source.disks, options)),
      optional(parts.filesystems, () => readFilesystems(client, options)),
    ]);
    const isSameBoot = Math.abs(cpu.bootTimeMs - (this.#counters?.cpu.bootTimeMs ?? -Infinity)) <
      SAME_BOOT_MS;
    const before = isSameBoot ? this.#counters : undefined;
    const seconds = (atMs - (before?.atMs ?? atMs)) / 1000;
    const rateOf = (kind: "links" | "disks", names: readonly string[], way: "input" | "output") =>
      rate(names, before?.[kind], { links, disks }[kind], way, seconds);
    if (parts.pods) [this.#pods, this.podsAtMs] = [pods, atMs];
    if (parts.filesystems) this.filesystemsAtMs = atMs;
    const diskNames = [...disks?.keys() ?? []];
    this.history.add({
      timeMs: atMs,
      cpu: busyProcessors(before?.cpu, cpu),
      cpuCapacity: cpu.processors,
      memory: memory.used,
      memoryCapacity: memory.total,
      pods: this.#pods,
      podsCapacity: source.maxPods,
      ...parts.io && {
        received: rateOf("links", source.links, "input"),
        sent: rateOf("links", source.links, "output"),
        read: rateOf("disks", diskNames, "input"),
        written: rateOf("disks", diskNames, "output"),
      },
    });
    this.#details = {
      filesystems: filesystems ?? this.#details.filesystems ?? [],
      interfaces: [...links ?? []].map(([name, { errors }]) => ({
        name,
        errors,
        received: rateOf("links", [name], "input"),
        sent: rateOf("links", [name], "output"),
      })),
    };
    [this.#counters, this.#error] = [{ atMs, cpu, links, disks }, ""];
  }
}

function busyProcessors(before: CpuTimes | undefined, after: CpuTimes): number | undefined {
  if (before === undefined) return undefined;
  const [busy, total] = [after.busy - before.busy, after.total - before.total];
  if (!(busy >= 0 && total > 0 && total < Infinity)) return undefined;
  return Math.min(1, busy / total) * after.processors;
}

/** The bytes per second of the devices together. A counter that is new or was reset is left out. */
function rate(
  names: readonly string[],
  before: ReadonlyMap<string, Transferred> | undefined,
  after: ReadonlyMap<string, Transferred> | undefined,
  way: "input" | "output",
  seconds: number,
): number | undefined {
  const grown = names.map((name) =>
    (after?.get(name)?.[way] ?? NaN) - (before?.get(name)?.[way] ?? NaN)
  )
    .filter((bytes) => bytes >= 0);
  if (grown.length === 0 || seconds <= 0) return undefined;
  return grown.reduce((sum, bytes) => sum + bytes) / seconds;
}
