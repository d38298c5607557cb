// SPDX-License-Identifier: AGPL-3.0-or-later

import { IMAGE_SETTINGS, settingsKey } from "../../controllers/config/image/image_settings.ts";
import { readInputs } from "../../lib/cosi/inputs.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createResource, peekResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { ClusterMachineTalosVersion } from "../../resources/talos/talos_version.ts";
import { readerOf } from "../view/preview/context.ts";
import { type Migration, rewrite } from "./migration.ts";

const OWNER = "config.SchematicConfigurationController";

/**
 * Stores the schematic that the first release chose for each machine. It counts as made for the
 * present image settings, so that settings which that release ignored cause no reboot.
 */
export const firstSchematics: Migration = {
  name: "schematics of machines",
  run: async (state) =>
    await addSchematics(state) +
    await rewrite(state, SchematicConfiguration, async ({ metadata: { id }, spec }) => {
      const machine = spec.settingsHash === undefined && peekResource(state, ClusterMachine, id);
      if (!machine) return undefined;
      const { settings } = await readInputs({ settings: IMAGE_SETTINGS }, machine, readerOf(state));
      return { spec: { ...spec, settingsHash: settingsKey(settings) } };
    }),
};

async function addSchematics(state: StateCore): Promise<number> {
  let count = 0;
  for (const { metadata: { id, labels, phase } } of [...state.snapshot(ClusterMachine)]) {
    if (phase !== "running" || state.peek(refOf(SchematicConfiguration, id))) continue;
    const schematicId = peekResource(state, ClusterMachineTalosVersion, id)?.spec.schematicId;
    const cluster = peekResource(state, Cluster, labels[LABEL_CLUSTER] ?? "");
    if (schematicId === undefined || cluster === undefined) continue;
    const spec = { schematicId, talosVersion: cluster.spec.talosVersion };
    await createResource(state, SchematicConfiguration, id, { spec, labels }, OWNER);
    count++;
  }
  return count;
}
