// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's check for stored settings that are misspelled or misplaced. @module */

import { sh } from "../../../lib/base/shell.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { listIgnoredKeys } from "../../../resources/ignored_keys.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

/** One finding for each key, type and cluster. */
export async function checkIgnoredKeys({ state }: DoctorFacts): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const type of CATALOGUE.filter(({ access }) => typeof access === "object")) {
    const kind = type.type.replace(/\..*/, "");
    const found = state.snapshot(type).flatMap(({ metadata }) =>
      listIgnoredKeys(metadata).map((key) => ({
        ...key,
        // The ID of a join token is the token.
        id: type.type === JoinToken.type ? "TOKEN" : metadata.id,
        cluster: type.type === Cluster.type ? metadata.id : metadata.labels[LABEL_CLUSTER] ?? "",
      }))
    );
    for (
      const [first, ...others] of Map.groupBy(found, (each) => `${each.cluster} ${each.path}`)
        .values()
    ) {
      if (first === undefined) continue;
      const { id, cluster, path, problem } = first;
      const more = others.length > 0 ? ` and ${others.length} more` : "";
      findings.push(
        findingOf(RiskReason.SettingIgnored(`${kind}/${id}${more}: ${path} ${problem}`), {
          cluster,
          commands: [sh`batuta ctl edit ${kind.toLowerCase()} ${id}`],
        }),
      );
    }
    await longLoops.pause();
  }
  return findings;
}
