// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects some of a run's hosts by patterns, like the option `--limit` of Ansible. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { selectHosts } from "../../hosts/limit.ts";
import { problem } from "../problem.ts";
import type { MemberRow } from "../store/runs.ts";

/** Returns the SIDs that the patterns select. A pattern matches a host's name, coven or role. */
export function applyLimit(
  hosts: readonly Pick<MemberRow, "sid" | "covens" | "role">[],
  patterns: readonly string[],
): Set<string> {
  const selectable = hosts.map(({ sid, covens, role }) => ({
    name: sid,
    groups: role === "" ? covens : [...covens, role.toLowerCase()],
  }));
  // Names are stored in lower case and without a final dot. A regular expression stays as it is.
  const tidy = patterns.map((text) =>
    text.includes("~") ? text : text.trim().toLowerCase().replace(/\.$/, "")
  );
  try {
    return new Set(selectHosts(selectable, tidy).map(({ name }) => name));
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    throw problem("validation-failed", `Cannot apply the limit: ${error.message}`);
  }
}
