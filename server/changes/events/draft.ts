// SPDX-License-Identifier: AGPL-3.0-or-later

/** An event as it is derived, and its conversion to the stored form. @module */

import { create } from "@bufbuild/protobuf";
import { plainLine } from "../../../controllers/fleet/notifications/findings.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import { redactLogLine } from "../../../link/logs/log_secrets.ts";
import { HistoryEventSchema, StoredEventSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import type { EventKind } from "../../../resources/system/event_kinds.ts";
import type { Stored } from "../history/event_encoding.ts";

/** An event. Its texts name machines by UUID. */
export interface Draft {
  readonly kind: EventKind;
  readonly reason: string;
  readonly cluster: string;
  readonly machine?: string;
  readonly timeMs: number;
  readonly text: string;
  /** The text with the names of config patches. */
  readonly operatorText?: string;
  readonly isFailure?: boolean;
  readonly evidence?: readonly string[];
  /** The role that a reader needs, if it is more than Reader. */
  readonly role?: string;
}

/** What the texts of an event depend on. */
export interface Wording {
  readonly rows: ReadonlyMap<string, { readonly name: string; readonly cluster: string }>;
  /** The secrets that a machine's errors may quote. */
  readonly secretsOf: (machine: string) => readonly string[];
}

const MAX_EVIDENCE_LINES = 10;
const MAX_EVIDENCE_LENGTH = 240;

/** Replaces UUIDs by host names, removes secrets and control characters, and limits the lengths. */
export function storedOf(draft: Draft, { rows, secretsOf }: Wording): Stored {
  const { kind, reason, cluster, machine = "", isFailure = false, role = "" } = draft;
  // Only a failure quotes a machine or another program.
  const secrets = isFailure ? secretsOf(machine) : [];
  // The readers of a cluster may not know the machines of other clusters.
  const nameOf = (id: string): string | undefined => {
    const row = rows.get(id);
    return id === machine || row?.cluster === cluster ? row?.name : undefined;
  };
  const clean = (text: string, length?: number): string =>
    plainLine(withHostNames(redactLogLine(text, secrets), nameOf), length).toWellFormed();
  const event = create(HistoryEventSchema, {
    kind,
    reason,
    cluster,
    machine,
    isFailure,
    timeMs: Math.floor(draft.timeMs),
    text: clean(draft.text),
    evidence: [...new Set(draft.evidence)].filter(Boolean).slice(0, MAX_EVIDENCE_LINES)
      .map((line) => clean(line, MAX_EVIDENCE_LENGTH)),
  });
  const operatorText = clean(draft.operatorText ?? "");
  return { ...create(StoredEventSchema, { role, operatorText }), event };
}

/** Both texts of an event about config patches, whose names only Operators may read. */
export function aboutPatches(
  ids: readonly string[],
  sentence: (patches: string) => string,
): Pick<Draft, "text" | "operatorText"> {
  const names = listedNames(ids.map((id) => JSON.stringify(id)));
  const text = sentence(ids.length > 1 ? `${ids.length} config patches` : "a config patch");
  if (ids.length === 0) return { text };
  return { text, operatorText: sentence(`config patch${ids.length > 1 ? "es" : ""} ${names}`) };
}

/** Formats how long a condition has lasted: to the second, or from ten minutes on to the minute. */
export function spanOf(ms: number): string {
  const seconds = Math.max(1, Math.round(ms / 1000));
  return printDuration(seconds < 600 ? seconds : 60 * Math.round(seconds / 60));
}
