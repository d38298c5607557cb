// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates the dependencies of the controllers and API methods that manage objects inside Kubernetes
 * clusters.
 *
 * @module
 */

import { systemClock as clock } from "../../lib/base/clock.ts";
import type { KubernetesAdapters } from "../../controllers/kubernetes/adapters.ts";
import { createReader } from "../../lib/cosi/engine/state_reader.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { TUNNEL_PREFIX } from "../../link/addresses.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { DiscoveryServices } from "../../talos/discovery.ts";
import { createKubernetesCalls } from "../../talos/kubernetes_calls.ts";
import type { TalosSessions } from "../../talos/session.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { kubernetesUpgradeHandlers, preCheck } from "../services/management/kubernetes_upgrades.ts";
import type { Context } from "./context.ts";
import type { KubernetesAccess } from "./kubernetes_access.ts";

/** The adapters of `controllers/kubernetes/`. */
export function kubernetesAdapters(
  { config, decompressor }: Context,
  { watches, manifests }: KubernetesAccess,
  sessions: Pick<TalosSessions, "open">,
  discovery: DiscoveryServices,
): KubernetesAdapters {
  return {
    watches,
    manifests,
    manifestText: ({ spec: { data, compressedData } }) =>
      compressedData.length === 0
        ? data
        : new TextDecoder().decode(decompressor.decompress(compressedData)),
    kubernetesCalls: createKubernetesCalls(sessions),
    discovery,
    workloadOrigin: config.workloadProxy.domain,
    exposer: { image: config.workloadProxy.exposerImage, network: TUNNEL_PREFIX },
  };
}

/** The API methods and the pre-checks that share their logic with these controllers. */
export function kubernetesUpkeep(
  authorizer: Authorizer,
  state: StateCore,
  { api, manifests, watches }: KubernetesAccess,
  sessions: Pick<TalosSessions, "open">,
) {
  const reader = createReader({
    state,
    controller: "management",
    types: CATALOGUE,
    onRead: () => {},
  });
  const options = {
    authorizer,
    reader,
    api,
    watches,
    manifests,
    clock,
    calls: createKubernetesCalls(sessions),
  };
  return { handlers: kubernetesUpgradeHandlers(options), preCheck: preCheck.bind(null, options) };
}
