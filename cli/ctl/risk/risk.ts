// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl risk list` and `batuta ctl risk acknowledge`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import {
  clusterOfRisk,
  ClusterRiskStatus,
  describeRisk,
  verdictWordOf,
} from "../../../resources/risk/risk.ts";
import { writeOutput } from "../../output_write.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printRows } from "../output/rows.ts";
import { acknowledgementsOf, applyChanges } from "../plan/change_set.ts";
import { parseRiskIds } from "../plan/risks.ts";
import type { Format } from "../output/formats.ts";

/** Prints the pending risks. Below a table, each is described in full. */
export async function runRiskList(
  cluster: string | undefined,
  options: ConnectOptions & { readonly output: Format },
): Promise<void> {
  const statuses = await withState(
    options,
    async (state) =>
      cluster === undefined
        ? await findResources(state, ClusterRiskStatus)
        : [await findResource(state, ClusterRiskStatus, await getCluster(state, cluster))],
  );
  const risks = statuses.flatMap((status) => status?.spec.risks ?? []);
  const rows = risks.map(({ id, cluster, code, verdict, count, message, advice }) => ({
    id,
    cluster,
    code,
    verdict: verdictWordOf(verdict),
    machines: count,
    message,
    advice,
  }));
  printRows(rows, options.output, { key: "id", wide: ["message", "advice"], empty: "no risks" });
  if (options.output !== "table") return;
  for (const risk of risks) writeOutput(`\n${risk.id}: ${describeRisk(risk)}\n`);
}

/** Acknowledges risks, which need not be pending: a git source waits before it writes. */
export async function runRiskAcknowledge(
  words: readonly string[],
  options: ConnectOptions & { readonly comment?: string },
): Promise<void> {
  const ids = parseRiskIds(words);
  await withState(options, async (state, channel) => {
    const unused: string[] = [];
    for (const id of ids) {
      const cluster = await getCluster(state, clusterOfRisk(id));
      const risk = (await findResource(state, ClusterRiskStatus, cluster))?.spec.risks
        .find((each) => each.id === id);
      if (risk === undefined) unused.push(id);
      if (risk?.verdict !== RiskVerdict.REFUSED) continue;
      const message = `Cannot acknowledge risk ${id}, because it is certain: ${describeRisk(risk)}`;
      throw new CodedError("failedPrecondition", message);
    }
    await applyChanges(
      channel,
      acknowledgementsOf({ acceptRisk: ids }, options.comment),
    );
    for (const id of ids) {
      const note = unused.includes(id)
        ? "; no stored change has it yet, so the acknowledgement waits an hour for one"
        : "";
      console.log(`Risk ${id} is acknowledged${note}`);
    }
  });
}
