// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { fakeState } from "../../../controllers/clusters/allocation/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { checkFailureDomains } from "./domain_check.ts";

/** A letter is the rack of a control plane; `?` has no label. */
function findingOf(
  racks: string,
  annotations: Record<string, string> = { [SETTINGS.failureDomain.key]: "rack" },
): string {
  const { state, put } = fakeState();
  put(Cluster, "c", {}, { annotations });
  for (const [at, rack] of [...racks].entries()) {
    const labels = { [LABEL_CLUSTER]: "c", [LABEL_CONTROL_PLANE_ROLE]: "" };
    put(MachineSetNode, `m${at}`, {}, { labels });
    put(MachineStatus, `m${at}`, {}, { labels: rack === "?" ? {} : { rack } });
  }
  return checkFailureDomains(state, "c").map(({ message }) => message).join();
}

Deno.test("the doctor names the domain that etcd cannot lose, and takes no unknown one for safe", () => {
  match(findingOf("abb"), /rack=b costs etcd its quorum, because 2 of the 3 control planes/);
  match(findingOf("aabc"), /rack=a costs etcd its quorum/);
  match(findingOf("ab?"), /may cost .* no label rack is known for 1 of the 3/);
  deepStrictEqual(["abc", "aabbc", "abcd?", "a"].map((racks) => findingOf(racks)), [
    "",
    "",
    "",
    "",
  ]);
  strictEqual(findingOf("aaa", {}), "");
});
