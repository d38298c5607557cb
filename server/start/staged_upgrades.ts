// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the staged upgrades, and creates their service. @module */

import { createReader } from "../../cosi/engine/state_reader.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { Service } from "../../rpc/grpc/service.ts";
import { createKubernetesCalls } from "../../talos/kubernetes_calls.ts";
import type { TalosSessions } from "../../talos/session.ts";
import { createManifestStep } from "../staged_upgrades/manifests.ts";
import { createStagedUpgradeService } from "../staged_upgrades/service.ts";
import { StagedUpgrades } from "../staged_upgrades/staged_upgrades.ts";
import type { StepOptions } from "../staged_upgrades/steps.ts";
import { type Context, inBackground } from "./context.ts";
import type { KubernetesAccess } from "./kubernetes_access.ts";

/** Must run after the checks of a restored state have begun, and before the API is served. */
export async function startStagedUpgrades(
  context: Context,
  parts: Pick<StepOptions, "authorizer" | "policy" | "clock"> & { readonly state: StateCore },
  { manifests }: KubernetesAccess,
  sessions: Pick<TalosSessions, "open">,
): Promise<Service> {
  const { log, signal, cleanup } = context;
  const { state, clock, authorizer } = parts;
  const applyManifests = createManifestStep({
    reader: createReader({ state, controller: "staged upgrades", types: CATALOGUE, onRead() {} }),
    calls: createKubernetesCalls(sessions),
    manifests,
    clock,
  });
  const upgrades = new StagedUpgrades({ ...parts, applyManifests, log, signal });
  await upgrades.recover();
  const running = upgrades.run();
  inBackground(context, running);
  cleanup.defer(() => running);
  return createStagedUpgradeService(upgrades, authorizer);
}
