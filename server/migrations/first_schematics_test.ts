// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { settingsKey } from "../../controllers/config/image/image_settings.ts";
import { listResources, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import {
  ExtensionsConfiguration,
  SchematicConfiguration,
} from "../../resources/talos/extensions.ts";
import { ClusterMachineTalosVersion } from "../../resources/talos/talos_version.ts";
import { firstSchematics } from "./first_schematics.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("a machine keeps its schematic, whatever settings the first release has ignored", async () => {
  const extensions = ["siderolabs/zfs"];
  const state = await migrateWithKills(firstSchematics, async (state) => {
    const labels = { [LABEL_CLUSTER]: "c" };
    await putResource(state, Cluster, { id: "c", spec: { talosVersion: "1.12.11" } });
    await putResource(state, ExtensionsConfiguration, { id: "all", labels, spec: { extensions } });
    for (const id of ["changing", "new", "old", "unhashed"]) {
      await putResource(state, ClusterMachine, { id, labels, spec: {} });
      if (id === "new") continue;
      await putResource(state, ClusterMachineTalosVersion, { id, spec: { schematicId: "a" } });
      if (id === "old") continue;
      const spec = { schematicId: "b", ...id === "changing" && { settingsHash: "" } };
      await putResource(state, SchematicConfiguration, { id, spec });
    }
  });
  const present = settingsKey({ extensions, args: undefined, schematic: undefined });
  deepStrictEqual(
    listResources(state, SchematicConfiguration).map(({ metadata, spec }) =>
      `${metadata.id} ${spec.schematicId} ${spec.talosVersion} ${spec.settingsHash}`
    ).sort(),
    ["changing b  ", `old a 1.12.11 ${present}`, `unhashed b  ${present}`],
  );
});
