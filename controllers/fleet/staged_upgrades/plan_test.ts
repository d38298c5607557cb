// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { systemClock } from "../../../lib/base/clock.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import {
  StagedClusterSchema,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { observeCluster } from "./observation.ts";
import { replan } from "./plan.ts";

const FROM = { talosVersion: "1.13.0", kubernetesVersion: "1.34.1" };
const UPGRADE = { ...FROM, talosVersion: "1.13.9", kind: Kind.VERSIONS };

Deno.test("a cluster is backed up unless the server is known to have no backup location", async () => {
  const state = createState({ store: openMemoryStore(), clock: systemClock }, []);
  await putResource(state, Cluster, { id: "c", spec: FROM });
  const listSteps = (): Kind[] => {
    const steps = [UPGRADE];
    const cluster = create(StagedClusterSchema, { ...FROM, steps });
    const seen = observeCluster(state, "c", 0, "up");
    if (seen === undefined) throw new TypeError("There is no cluster");
    replan(cluster, seen, () => []);
    return cluster.steps.map(({ kind }) => kind);
  };
  deepStrictEqual(listSteps(), [Kind.BACKUP, Kind.VERSIONS]);
  const spec = { configurationName: "disabled" };
  await putResource(state, EtcdBackupStoreStatus, { id: STORE_STATUS_ID, spec });
  deepStrictEqual(listSteps(), [Kind.VERSIONS]);
  await state.close();
});
