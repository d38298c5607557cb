// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that only `resources/maintenance/hold.ts` evaluates holds: no other module of the server
 * reads the fields that store one.
 *
 * @module
 */

import { type Finding, isTest } from "./tree.ts";

/** A stored hold, and the modules that write it, or that validate or describe a user's write. */
interface Source {
  readonly name: string;
  readonly pattern: RegExp;
  readonly allowed: readonly string[];
}

const SOURCES: readonly Source[] = [
  {
    name: "a pause",
    pattern:
      /\w\??\.pause\b(?!\()|\bpause\??\.(?:until|except)\b|\bpause\b[^=]*\} = .*(?:[mM]aintenance|spec)/,
    allowed: [
      "controllers/fleet/staged_upgrades/controls.ts",
      "controllers/fleet/staged_upgrades/stop.ts",
      "controllers/rollout/records/hold_status.ts",
      "controllers/shared/holds.ts",
      "server/changes/events/",
      "server/restore/",
      "server/services/git_sources/add_request.ts",
      "server/services/operations/rollout_",
    ],
  },
  {
    name: "the maintenance windows",
    pattern:
      /\w\??\.windows\b(?!\.length)|\b(?:openUntil|outsideWindows|findOpening|firstOpenMs)\b/,
    allowed: [],
  },
  {
    name: "a lock",
    pattern: /\bANNOTATION_(?:CLUSTER|MACHINE)_LOCKED\b/,
    allowed: [
      "controllers/clusters/backup/recovery_answer.ts",
      "controllers/shared/revert.ts",
      "server/api/cluster_lock.ts",
      "server/changes/",
      "server/json_api/cluster_lock.ts",
      "server/services/move/",
      "server/services/operations/",
      "server/view/lists/warnings.ts",
      "server/view/preview/owners.ts",
      "server/view/remedies/owned_changes.ts",
    ],
  },
  {
    name: "the stop of a staged upgrade",
    pattern: /\bStagedStop\b/,
    allowed: ["controllers/fleet/staged_upgrades/stop.ts", "controllers/shared/holds.ts"],
  },
];

const CHECKED = /^(?:controllers|server)\/(?!migrations\/)/;
const COMMENT = /^\s*(?:\/\/|\/?\*)/;

/** Finds the first line of each module that reads a stored hold itself. */
export function findHoldEvaluations(modules: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of modules) {
    if (!CHECKED.test(file) || isTest(file)) continue;
    const lines = text.split("\n");
    for (const { name, pattern, allowed } of SOURCES) {
      if (allowed.some((prefix) => file.startsWith(prefix))) continue;
      const at = lines.findIndex((line) => pattern.test(line) && !COMMENT.test(line));
      const message = `reads ${name} itself: call findHold() of "resources/maintenance/hold.ts"`;
      if (at >= 0) findings.push({ file, line: at + 1, message });
    }
  }
  return findings;
}
