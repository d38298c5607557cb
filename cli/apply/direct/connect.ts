// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the server's adapters and its inventory over direct connections, on a state in memory. @module */

import { createBalancers } from "../../../balancer/balancer.ts";
import { loadBalancerStatusController } from "../../../controllers/clusters/load_balancer_status.ts";
import { kubernetesNodesController } from "../../../controllers/kubernetes/nodes.ts";
import { kubernetesSessionController } from "../../../controllers/kubernetes/session.ts";
import { kubernetesStatusController } from "../../../controllers/kubernetes/status.ts";
import { machineController } from "../../../controllers/machines/inventory/machine.ts";
import { machineStatusController } from "../../../controllers/machines/inventory/machine_status.ts";
import { linkPeerController } from "../../../controllers/machines/link/link_peer.ts";
import { talosSessionController } from "../../../controllers/machines/sessions/session.ts";
import { talosSessionStatusController } from "../../../controllers/machines/sessions/session_status.ts";
import { systemClock as clock } from "../../../lib/base/clock.ts";
import { silentLogger as log } from "../../../lib/base/log.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import type { StreamListener } from "../../../lib/rpc/stream/stream.ts";
import { CACHED_KINDS as kinds } from "../../../server/sessions/kinds.ts";
import { createTalosCache } from "../../../server/sessions/talos_cache.ts";
import { openKubernetesAccess } from "../../../server/start/kubernetes_access.ts";
import {
  createTalosApi,
  readTalosVersion as askVersion,
  type TalosApi,
} from "../../../talos/api.ts";
import { createKubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import { withoutSecretsInErrors } from "../../../talos/secret_errors.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { withTryModeOrdering } from "../../../talos/try_mode_order.ts";
import type { ClusterAccess } from "../../ctl/adoption/access.ts";
import type { ApplyNode, Connection } from "../ports.ts";
import { withNewConnections } from "./after_try_mode.ts";
import type { ApiRoutes } from "./api_routes.ts";
import { type DirectSessions, followNodes } from "./links.ts";

const NO_PEERS = {
  stats: () => Promise.resolve(new Map()),
  put: () => Promise.resolve(),
  remove: () => Promise.resolve(),
};

/** Only the health checks of the load balancer are needed. */
function listenToNobody(port: number): Promise<StreamListener> {
  const { promise, resolve } = Promise.withResolvers<IteratorReturnResult<undefined>>();
  return Promise.resolve({
    port,
    close: () => resolve({ done: true, value: undefined }),
    [Symbol.asyncIterator]: () => ({ next: () => promise }),
  });
}

/** A call that changes a node behind an endpoint must not reach its next boot. */
function withBootChecks(talos: TalosApi, { requireBoot }: DirectSessions): TalosApi {
  const checked =
    <T extends TalosTarget, A extends unknown[], R>(call: (target: T, ...rest: A) => Promise<R>) =>
    async (target: T, ...rest: A): Promise<R> => {
      await requireBoot(target);
      return await call(target, ...rest);
    };
  return {
    ...talos,
    applyConfiguration: checked(talos.applyConfiguration),
    reboot: checked(talos.reboot),
    replaceSystem: checked(talos.replaceSystem),
    bootNewSystem: checked(talos.bootNewSystem),
  };
}

export async function connect(
  nodes: readonly ApplyNode[],
  access: ClusterAccess,
  net: ApiRoutes,
  cleanup: AsyncDisposableStack,
): Promise<Connection> {
  const state = await openState({ store: openMemoryStore() });
  const sessions = followNodes(state, nodes, access, { clock, cleanup });
  const cache = createTalosCache({ state, sessions, askVersion, kinds, clock, log });
  cleanup.defer(() => cache.close());
  const { api, watches, manifests, check } = openKubernetesAccess({ cleanup }, state, net);
  const balancers = createBalancers({ net: { ...net, listen: listenToNobody }, clock, log, check });
  cleanup.defer(() => balancers.close());
  const direct = withNewConnections(createTalosApi(sessions), (target) => {
    const session = sessions.openDedicated(target);
    const calls = createTalosApi({ ...sessions, open: () => session });
    return { ...calls, [Symbol.dispose]: () => session.channel.close() };
  });
  const talos = withBootChecks(withoutSecretsInErrors(direct), sessions);
  return {
    state,
    adapters: {
      talos: withTryModeOrdering(talos),
      kubernetes: api,
      watches,
      manifests,
      kubernetesCalls: createKubernetesCalls(sessions),
    },
    controllers: [
      machineController(),
      machineStatusController(),
      linkPeerController({ peers: NO_PEERS }),
      talosSessionController({ talosCache: cache }),
      talosSessionStatusController({ sessions: cache }),
      loadBalancerStatusController({ balancers }),
      kubernetesSessionController({ watches }),
      kubernetesStatusController({ watches }),
      kubernetesNodesController(),
    ],
  };
}
