// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The components that `kubectl` needs: the tunnel to the control planes, authorization, the audit
 * log and the Kubernetes proxy. They start before the rest of the server and stop after it, so the
 * outage of a restart hardly depends on the size of the state.
 *
 * @module
 */

import type { AuditLog } from "../../access/audit/log.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { Secret } from "../../lib/base/redact.ts";
import { planLinkPeer } from "../../controllers/machines/link/link_peer.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { readHostPort } from "../../lib/lang/host_port.ts";
import type { PeerTable } from "../../link/peers.ts";
import type { PacketTunnel } from "../../link/tunnel/tunnel.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { Identity, PublicKey, User } from "../../resources/auth/accounts.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { ClusterSecret, ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { Config as ServerIdentity } from "../../resources/link/join_config.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineRevocation } from "../../resources/link/admission.ts";
import { AcmeCertificate, ClockCheckpoint } from "../../resources/system/server.ts";
import { installStoredAcme } from "./acme.ts";
import type { ApiPort } from "./api_port.ts";
import { openAuditLog } from "./audit_log.ts";
import { resumeClock } from "./clock_checkpoint.ts";
import { type Context, inBackground } from "./context.ts";
import { type KubernetesAccess, openKubernetesAccess } from "./kubernetes_access.ts";
import { type KubernetesApis, startKubernetesProxy } from "./kubernetes_proxy.ts";
import { openTunnel } from "./machine_channel.ts";

/** All types that the gateway reads. It may see them before the migrations of the same format. */
export const GATEWAY_TYPES: ReadonlySet<string> = new Set([
  AccessPolicy,
  AcmeCertificate,
  ClockCheckpoint,
  ClusterSecret,
  ClusterUUID,
  Identity,
  KubernetesToken,
  Link,
  LoadBalancerConfig,
  MachineRevocation,
  PublicKey,
  ServerIdentity,
  TokenExchangeRule,
  User,
].map(({ type }) => type));

const FIRST_REQUESTS_MS = 400;

/** The running components. */
export interface Gateway {
  readonly audit: AuditLog | undefined;
  readonly tunnel: PacketTunnel;
  /** The cleanup that runs once the tunnel has closed. */
  readonly afterTunnel: AsyncDisposableStack;
  readonly planes: KubernetesAccess;
  readonly proxy: KubernetesApis;
}

/** Starts the gateway without waiting for a write. It serves until its turn in the cleanup. */
export async function startGateway(
  server: Context,
  apiPort: ApiPort,
  state: StateCore,
  privateKey: Secret,
): Promise<Gateway> {
  const stop = new AbortController();
  const context = { ...server, signal: stop.signal };
  try {
    resumeClock(context, state);
    installStoredAcme(context, state);
    const audit = openAuditLog(context, apiPort.authorizer);
    inBackground(context, apiPort.authorizer.run(state, stop.signal));
    const afterTunnel = server.cleanup.use(new AsyncDisposableStack());
    const tunnel = await openTunnel(context, privateKey);
    await addControlPlanes(state, tunnel.peers);
    const planes = openKubernetesAccess(context, state, tunnel.net);
    const proxy = await startKubernetesProxy(context, apiPort, state, planes, { tunnel, audit });
    return { audit, tunnel, afterTunnel, planes, proxy };
  } finally {
    server.cleanup.defer(() => stop.abort());
  }
}

/**
 * Leaves the CPU to the handshakes and the first requests for a moment. They need several turns of
 * two threads, and the rest of the start would delay each turn.
 */
export async function yieldToClients({ signal }: Context, state: StateCore): Promise<void> {
  if (state.snapshot(KubernetesToken).length > 0) {
    await systemClock.sleep(FIRST_REQUESTS_MS, signal);
  }
}

/** Starts their handshakes. A request then waits for the handshake instead of failing. */
async function addControlPlanes(state: StateCore, peers: PeerTable): Promise<void> {
  const addresses = new Set(
    listResources(state, LoadBalancerConfig).flatMap(({ spec }) => spec.endpoints)
      .map((endpoint) => readHostPort(endpoint, "endpoint").host),
  );
  // The peer controller adds the same peers again, and reports those that fail.
  await Promise.allSettled(
    listResources(state, Link).map((link) => {
      const { id, phase } = link.metadata;
      const plan = planLinkPeer(link);
      const peer = phase === "running" && plan.kind === "write" ? plan.action : undefined;
      if (peer === undefined || !addresses.has(peer.allowedIp)) return undefined;
      return peekResource(state, MachineRevocation, id) ? undefined : peers.put(id, peer);
    }),
  );
}
