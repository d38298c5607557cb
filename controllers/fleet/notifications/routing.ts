// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which findings a target receives. @module */

import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type {
  NotificationSettings,
  NotificationSilenceSpec,
} from "../../../proto/gen/batuta/notification_pb.ts";
import type { Finding, Observation } from "./findings.ts";

/** Creates the test of a target's selector. A finding without a cluster has no labels. */
export function selectorTest(
  { selector }: NotificationSettings,
  { labelsOf }: Pick<Observation, "labelsOf">,
): (finding: Finding) => boolean {
  if (selector === "") return () => true;
  const queries = [parseSelector(selector)];
  const known = new Map<string, boolean>();
  const matches = (cluster: string): boolean => {
    const result = known.get(cluster) ?? labelsMatch(queries, labelsOf(cluster));
    known.set(cluster, result);
    return result;
  };
  return ({ cluster, clusters }) => clusters?.length ? clusters.some(matches) : matches(cluster);
}

/** Whether one of the silences covers a finding. */
export function isSilenced(
  silences: readonly NotificationSilenceSpec[],
  finding: Finding,
): boolean {
  return silences.some(({ cluster, machine, events }) =>
    (cluster === "" || cluster === finding.cluster) &&
    (machine === "" || machine === finding.id) &&
    (events.length === 0 || events.includes(finding.event))
  );
}
