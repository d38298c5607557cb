// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findOnlyOutOfService } from "./out_of_service.ts";

Deno.test("a machine that is out of service excuses no other machine, and no API outage", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const cases = {
    "planned": {},
    "second fault": { healthy: 1 },
    "no API": { kubernetesAPIReady: false },
    "only drained": { isOut: false },
    "another is down": { ready: true },
  };
  for (const [id, given] of Object.entries(cases)) {
    const { healthy, kubernetesAPIReady, isOut, ready } = {
      ...{ healthy: 2, kubernetesAPIReady: true, isOut: true, ready: false },
      ...given,
    };
    const spec = { phase: Phase.RUNNING, kubernetesAPIReady, machines: { total: 3, healthy } };
    await putResource(state, ClusterStatus, { id, spec });
    const labels = { [LABEL_CLUSTER]: id };
    const member = { ready, ...isOut && { outOfService: {} } };
    await putResource(state, ClusterMachineStatus, { id, spec: member, labels });
  }
  const statuses = listResources(state, ClusterStatus);
  deepStrictEqual(await findOnlyOutOfService(state, statuses), ["planned"]);
});
