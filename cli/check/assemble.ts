// SPDX-License-Identifier: AGPL-3.0-or-later

/** Joins the sections of a report, and masks the secrets in them. @module */

import { acceptFindings } from "./acceptance.ts";
import type { Proposal } from "./change/proposal.ts";
import type { LiveNode } from "./live_cluster.ts";
import {
  type CheckLine,
  type CheckReport,
  type NodeDiff,
  type Section,
  STATUSES,
} from "./report.ts";
import { createMask } from "./secrets.ts";

type Mask = ReturnType<typeof createMask>;

export interface ReportParts {
  readonly nodes: readonly Pick<
    LiveNode,
    "name" | "address" | "role" | "talosVersion" | "config"
  >[];
  readonly proposal: Proposal | undefined;
  readonly sections: readonly (readonly [Section, readonly CheckLine[]])[];
  readonly diffs: readonly NodeDiff[];
  /** The IDs of the findings that the user accepts. */
  readonly accepted: ReadonlySet<string>;
  /** For a caller that has the result of {@linkcode maskOf} already. */
  readonly mask?: Mask;
}

/** Masks the secrets of the nodes and of a proposal. */
export function maskOf(nodes: ReportParts["nodes"], proposal: Proposal | undefined): Mask {
  const rendered = proposal?.rendering?.files.map(({ text }) => text) ?? [];
  return createMask(
    [...new Set([...nodes.map(({ config }) => config), ...rendered])],
    proposal?.secrets ?? [],
  );
}

export function assembleReport(
  { nodes, proposal, sections, diffs, accepted, mask = maskOf(nodes, proposal) }: ReportParts,
): CheckReport {
  return {
    nodes: nodes.map(({ name, address, role, talosVersion: talos }) => (
      { name, address, role, talos }
    )),
    findings: acceptFindings(
      sections.flatMap(([section, lines]) =>
        lines.toSorted((a, b) => STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status))
          .map((line) => ({
            section,
            ...line,
            message: mask(line.message),
            nextStep: mask(line.nextStep),
          }))
      ),
      accepted,
    ),
    diffs: diffs.map(({ nodes, diff }) => ({ nodes, diff: mask(diff) })),
  };
}
