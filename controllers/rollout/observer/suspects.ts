// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the config patches that may have broken a machine. @module */

import { create } from "@bufbuild/protobuf";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { type SuspectPatch, SuspectPatchSchema } from "../../../proto/gen/batuta/incident_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";

type Machine = Pick<Metadata, "id" | "labels">;

/** What is known about the changes of a machine since it last passed the health gate. */
export interface SuspectFacts {
  /** Has the machine's UUID, cluster and machine set. */
  readonly machine: Machine;
  /** The change history, newest first. */
  readonly history: readonly PastChange[];
  /** When the machine got its last good configuration, and its present one. */
  readonly goodMs: number;
  readonly changedMs: number;
  /** The diffs of the configurations in between. */
  readonly diff: string;
  /** The suspects of an earlier configuration that failed. */
  readonly earlier: readonly SuspectPatch[];
  /** The patches that are known to differ. After a rollback, their change predates `goodMs`. */
  readonly changed?: readonly string[];
  /** The patches of both configurations, if known. A held patch is in neither, even when it is deleted. */
  readonly applied?: readonly string[] | undefined;
  readonly textOf: (protoSpec: Uint8Array) => string;
}

const MAX_SUSPECTS = 5;
/** Lines that unrelated patches share: the start of a document, and keys whose value follows. */
const STRUCTURE = /^(?:---|apiVersion:.*|.*:(?: [|>][-+\d]*)?)?$/;

/** The lines that a diff adds or removes, as `key: value` or a list item, without quotes. */
export function settingsOfDiff(diff: string, sign: "+" | "-"): string[] {
  return diff.split("\n").filter((line) => line.startsWith(sign))
    .map((line) => line.slice(1).replaceAll(/["']/g, "").trim().replace(/^- /, ""))
    .filter((setting) => !STRUCTURE.test(setting));
}

/** The settings that a patch, in block or flow style, contains. */
export function settingsIn(patch: string, settings: readonly string[]): string[] {
  const text = patch.replaceAll(/["']/g, "").replaceAll(/:[ \t]*/g, ":");
  // The diff shows a secret as asterisks, so only its key can be compared.
  return settings.filter((setting) =>
    text.includes(setting.replaceAll(/:[ \t]*/g, ":").replace(/:\*+$/, ":"))
  );
}

/** Whether a patch with these labels is part of a machine's configuration. */
export function appliesTo({ id, labels: own }: Machine, labels: Metadata["labels"]): boolean {
  if (LABEL_DISABLED in labels) return false;
  if (labels[LABEL_MACHINE] !== id && labels[LABEL_CLUSTER] !== own[LABEL_CLUSTER]) return false;
  return LABEL_CLUSTER_MACHINE in labels
    ? labels[LABEL_CLUSTER_MACHINE] === id
    : [undefined, own[LABEL_MACHINE_SET]].includes(labels[LABEL_MACHINE_SET]);
}

/**
 * The patches that differ between the machine's last good configuration and its present one. A
 * further change of a machine that already fails is no suspect, while an earlier suspect remains.
 */
export function findSuspects(facts: SuspectFacts): SuspectPatch[] {
  const { machine, history, goodMs, changedMs, diff, earlier, textOf } = facts;
  const past = history.filter(({ type, timeMs }) =>
    type === ConfigPatch.type && timeMs <= changedMs
  ).filter(({ id }) => facts.applied?.includes(id) ?? true);
  const latest = new Set(facts.changed?.map((patch) => past.find(({ id }) => id === patch)));
  const changes = past.filter((change) => change.timeMs > goodMs || latest.has(change));
  const effectOf = (content: PastChange["before"]): string =>
    content && appliesTo(machine, content.labels) ? textOf(content.protoSpec) : "";
  const [added, removed] = [settingsOfDiff(diff, "+"), settingsOfDiff(diff, "-")];
  const hasNew = (text: string, other: string, settings: readonly string[]): boolean =>
    settingsIn(text, settings).some((setting) => settingsIn(other, [setting]).length === 0);
  const all = [...Map.groupBy(changes, ({ id }) => id)].flatMap(([id, own]) => {
    const [last, first] = [own[0], own.at(-1)];
    const [before, after] = [effectOf(first?.before), effectOf(last?.after)];
    if (last === undefined || first === undefined || before === after) return [];
    const manager = managerOf(last.after ?? last.before ?? { annotations: {} });
    return create(SuspectPatchSchema, {
      id,
      firstChange: first.number,
      lastChange: last.number,
      isInDiff: hasNew(after, before, added) || hasNew(before, after, removed),
      ...manager !== undefined && { manager },
    });
  });
  const remaining = all.filter(({ id }) => earlier.some((each) => each.id === id));
  return (remaining.length > 0 ? remaining : all)
    .sort((a, b) => Number(b.isInDiff) - Number(a.isInDiff)).slice(0, MAX_SUSPECTS);
}
