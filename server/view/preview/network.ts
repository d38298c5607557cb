// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the risk checks of a plan the network that a cluster has now. @module */

import { type Network, readNetwork } from "../../../controllers/safety/network/description.ts";
import { findReadyApi } from "../../../controllers/safety/risk/pending_nodes.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import { derive, type PreviewContext, readerOf } from "./context.ts";

/** After this time, in ms, the plan uses the stored survey. */
const READ_MS = 3_000;

/** Reads a cluster's network into the overlay, because the stored survey can be minutes old. */
export async function refreshNetwork(
  { kubernetes, before, after }: PreviewContext,
  cluster: string,
): Promise<Network | undefined> {
  const stored = peekResource(before, ClusterSurvey, cluster)?.spec;
  const target = kubernetes && await findReadyApi(cluster, readerOf(before));
  if (kubernetes === undefined || target === undefined) return stored?.network;
  const signal = AbortSignal.timeout(READ_MS);
  try {
    const network = await readNetwork((path) => kubernetes.list(target, path, { signal }));
    derive(after, ClusterSurvey, cluster, { spec: stored ? { ...stored, network } : { network } });
    return network;
  } catch (error) {
    if (!signal.aborted && codeOf(error) === undefined) throw error;
    return stored?.network;
  }
}
