// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { createResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ANNOTATION_JOINED_AT, LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosKernelCmdline } from "../../../resources/talos_cache/runtime.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { findMachineUses } from "./machine_uses.ts";

const NEW = "grpc://new.example.org:8090";

Deno.test("a moved machine that can have user data is listed while a former URL is served", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  const redactedCurrentMachineConfig =
    `apiVersion: v1alpha1\nkind: SideroLinkConfig\napiUrl: ${NEW}`;
  const machines = [["a", "metal", ""], ["b", "nocloud", ""], ["c", "metal", "talos.config=x"]];
  for (const [id = "", platform = "", argument] of machines) {
    await createResource(state, Link, id, {
      spec: {},
      annotations: { [ANNOTATION_JOINED_AT]: NEW },
    });
    await createResource(state, MachineStatus, id, { spec: { platformMetadata: { platform } } });
    await createResource(state, ClusterMachineConfigStatus, id, {
      spec: { redactedCurrentMachineConfig },
    });
    await createResource(state, TalosKernelCmdline, id, {
      spec: { cmdline: `siderolink.api=${NEW} ${argument}` },
      labels: { [LABEL_CACHED_MACHINE]: id },
    });
  }
  const usesWith = async (formerMachineApiUrls: string[]) => {
    const wireguard = { advertisedEndpoint: "new.example.org:1" };
    const document = {
      machineApiAdvertisedUrl: NEW,
      formerMachineApiUrls,
      wireguard,
      state: { kind: "memory" },
    };
    const uses = await findMachineUses(state, parseConfig(JSON.stringify(document)));
    return uses.map(({ kind, detail, served }) => `${kind} ${detail} ${served}`);
  };
  deepStrictEqual(await usesWith(["grpc://old.example.org:8090"]), [
    "userdata nocloud true",
    "userdata talos.config true",
  ]);
  deepStrictEqual(await usesWith([]), []);
});
