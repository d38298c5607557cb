// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { listResources, putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  LABEL_CLUSTER,
  LABEL_HARDWARE_UUID,
} from "../../../resources/labels.ts";
import { DetachedMachine, Link } from "../../../resources/link/link.ts";
import { rememberIfDetached } from "./detached.ts";

Deno.test("a detached machine is remembered by the UUID that its hardware reports", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const annotations = { [ANNOTATION_CLUSTER_DETACH]: "" };
  await putResource(state, Cluster, { id: "c", annotations, spec: {} });
  const links = { a: {}, b: { [LABEL_HARDWARE_UUID]: "board" } };
  for (const [id, labels] of Object.entries(links)) {
    await putResource(state, MachineSetNode, { id, labels: { [LABEL_CLUSTER]: "c" }, spec: {} });
    await putResource(state, Link, { id, labels, spec: {} });
    await rememberIfDetached(state, id);
    await rememberIfDetached(state, id);
  }
  const ids = listResources(state, DetachedMachine).map(({ metadata }) => metadata.id);
  deepStrictEqual(ids, ["a", "board"]);
});
