// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of the rotation of both CAs, while the server crashes, machines are
 * unreachable, one machine joins, and configurations take effect late. At every moment the server
 * and all machines must trust each other. The seed fixes the choices, but not the generated keys.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { systemClock } from "../../../lib/base/clock.ts";
import { clusterSecretsController } from "../../../controllers/clusters/cluster_secrets.ts";
import { talosConfigController } from "../../../controllers/clusters/talos_config.ts";
import { clusterMachineConfigController } from "../../../controllers/config/generate/cluster_machine_config.ts";
import { clusterSecretsRotationStatusController } from "../../../controllers/lifecycle/rotation/cluster_secrets_rotation_status.ts";
import { withoutPods } from "../../../controllers/lifecycle/rotation/testing.ts";
import { secretRotationController } from "../../../controllers/lifecycle/rotation/secret_rotation.ts";
import { credentialsOf } from "../../../controllers/shared/talos_target.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { readMachineConfig } from "../../../lab/machine_config.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterBootstrapStatus,
  ClusterTaint,
} from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import {
  ClusterSecretsRotationStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { createTeardownPort } from "../../../server/start/teardown_port.ts";
import {
  bundleOfSecrets,
  type RotatableCa,
  trustedCaPem,
} from "../../../talos/config/secrets/bundle.ts";
import type { SimulationResult } from "../simulation.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { CLUSTER, CrashingServer, firstSecrets } from "./crashing_server.ts";
import { acceptsClient } from "../world/trust.ts";

interface Party {
  readonly issuer: string;
  readonly trusts: string;
}

interface Member {
  /** The hash of the last accepted configuration. `told` holds that configuration's CAs. */
  sha256?: string;
  told?: Record<RotatableCa, Party>;
  /** The CAs that the machine's services currently use. */
  uses?: Record<RotatableCa, Party>;
  /** The configuration from which `uses` was derived. */
  active?: Record<RotatableCa, Party>;
}

type Members = Map<string, Member>;

const AUTHORITIES = ["os", "k8s"] as const;
const REST_STEPS = 300;

/** Runs one seed. */
export async function simulateRotation(seed: number, steps = 200): Promise<SimulationResult> {
  const clock = new VirtualClock();
  const server = new CrashingServer(
    seed,
    clock,
    await openState({ store: openMemoryStore(), clock }),
  );
  const { chance, problems, trace } = server;
  const members: Members = new Map();
  await begin(server, members);
  const issuers = new Set<string>();
  const isOver = () => server.find(ClusterTaint)?.metadata.phase !== "running";
  const joinsAt = chance.below(60);
  for (let at = 0; at < steps + REST_STEPS && !isOver(); at++) {
    server.risk = at < steps ? 0.02 : 0;
    if (at === joinsAt) await add(server, members, "w2");
    if (server.find(ClusterSecretsRotationStatus) && members.get("c1")?.uses) {
      await server.put(chance.pick([RotateTalosCA, RotateKubernetesCA]), CLUSTER, {});
    }
    for (const [id, member] of members) await live(server, members, id, member, at < steps);
    await server.advance(1_000);
    for (let turns = 0; turns < 500 && !server.isIdle; turns++) await systemClock.sleep(0);
    for (const { issuer } of checkTrust(server, members)) issuers.add(issuer);
  }
  server.require(
    isOver(),
    `it has not ended: ${server.find(ClusterSecretsRotationStatus)?.spec.step}`,
  );
  server.require(issuers.size === 4, `two requests led to ${issuers.size - 2} new authorities`);
  server.require(server.find(SecretRotation)?.spec.certs === undefined, "an old key is kept");
  for (const [id, member] of members) {
    activate(server, members, id, member);
    const { uses } = member;
    server.require(
      AUTHORITIES.every((name) => uses?.[name].trusts === uses?.[name].issuer),
      `${id} trusts an old authority`,
    );
  }
  await server.stop();
  await server.state.close();
  return { seed, problems, trace };
}

async function begin(server: CrashingServer, members: Members): Promise<void> {
  const { clock, chance } = server;
  server.controllers = [
    clusterSecretsController({ clock }),
    talosConfigController({ clock }),
    clusterMachineConfigController({ factoryHost: "factory.example", template: undefined }),
    clusterSecretsRotationStatusController(),
    withoutPods(),
    secretRotationController({
      clock,
      teardown: createTeardownPort(server.state),
      visit: ({ machineId, credentials }) =>
        server.call(() => {
          if (!acceptsClient(members.get(machineId)?.uses?.os, credentials, server.clock.nowMs())) {
            throw new Error("refused");
          }
          return { [Symbol.dispose]() {} };
        }),
      kubernetes: {
        health: ({ endpoints: [id = ""], authority: { crt }, accepted = "" }) =>
          server.call(() => {
            const { issuer = "none", trusts = "" } = members.get(id)?.uses?.k8s ?? {};
            return {
              isReady: trusts.includes(crt) && (crt + accepted).includes(issuer),
              reason: "refused",
            };
          }),
      },
    }),
  ];
  await server.put(Cluster, CLUSTER, { talosVersion: "1.14.0", kubernetesVersion: "1.34.1" });
  await server.put(ClusterTaint, CLUSTER, {});
  await server.put(
    ClusterSecret,
    CLUSTER,
    { data: await firstSecrets() },
    "cluster.ClusterSecretsController",
  );
  await server.put(ClusterConfigVersion, CLUSTER, { version: chance.pick(["v1.12", "v1.14"]) });
  await server.put(ClusterBootstrapStatus, CLUSTER, { bootstrapped: true });
  await server.put(LoadBalancerConfig, CLUSTER, {
    siderolinkEndpoint: "https://[fdae::1]:10000",
    endpoints: ["c1", "c2"],
  });
  for (const id of ["c1", "c2", "w1"]) await add(server, members, id);
}

async function add(server: CrashingServer, members: Members, id: string): Promise<void> {
  members.set(id, {});
  await server.put(MachineJoinConfig, id, { config: { config: "debug: false" } });
  await server.put(MachineConfigGenOption, id, {
    installImage: { talosVersion: "v1.14.0", platform: "metal", schematicId: "s" },
  });
  await server.put(MachineInstallDiskStatus, id, { disk: "/dev/vda" });
  await server.put(ClusterMachineConfigPatch, id, {});
  await server.addMachine(id);
}

async function live(
  server: CrashingServer,
  members: Members,
  id: string,
  member: Member,
  mayLeave: boolean,
): Promise<void> {
  const { chance } = server;
  const connected = !mayLeave ||
    chance.happens(server.find(Machine, id)?.spec.connected ? 0.98 : 0.2);
  await server.put(Machine, id, { connected });
  const { data, generationError = "" } = server.find(ClusterMachineConfig, id)?.spec ?? {};
  server.require(generationError === "", generationError);
  if (!connected || !data?.length || chance.happens(0.5)) return;
  const sha256 = createHash("sha256").update(data).digest("hex");
  if (sha256 === member.sha256) activate(server, members, id, member);
  else {
    server.note(`${id} is told ${server.find(ClusterSecretsRotationStatus)?.spec.status}`);
    const { facts: { osCa, acceptedOsCas, kubernetesCa }, trustedKubernetesCas } =
      readMachineConfig(new TextDecoder().decode(data));
    server.require(id.startsWith("c") || !osCa?.key && !kubernetesCa?.key, "a worker has a key");
    member.sha256 = sha256;
    member.told = {
      os: { issuer: osCa?.crt ?? "none", trusts: [osCa?.crt, ...acceptedOsCas].join("") },
      k8s: { issuer: kubernetesCa?.crt ?? "none", trusts: trustedKubernetesCas },
    };
  }
  // A kubelet restart shows in readiness, but only a call reveals which CAs an API uses.
  await server.put(ClusterMachineStatus, id, {
    ready: id.startsWith("c") || member.active === member.told,
  });
  await server.put(ClusterMachineConfigStatus, id, { clusterMachineConfigSha256: sha256 });
}

/**
 * Lets an applied configuration take effect. When a worker's Talos CAs change, it asks the trustd of
 * any control plane for a certificate, and from then on trusts the CAs that trustd returned.
 */
function activate({ chance }: CrashingServer, members: Members, id: string, member: Member): void {
  const { told, active, uses } = member;
  if (told === undefined) return;
  const os = id.startsWith("c")
    ? told.os
    : told.os.trusts === active?.os.trusts
    ? uses?.os
    : members.get(chance.pick(["c1", "c2"]))?.uses?.os;
  if (os === undefined) return;
  member.active = told;
  member.uses = { ...told, os };
}

/** Checks that the server and all machines trust each other, and returns their CAs. */
function checkTrust(server: CrashingServer, members: Members): Party[] {
  const [secrets, config] = [server.find(ClusterSecret), server.find(TalosConfig)];
  if (secrets === undefined || config === undefined) return [];
  const bundle = bundleOfSecrets(secrets.spec);
  const running = [...members.values()].flatMap(({ uses }) => uses ?? []);
  server.require(
    running.every(({ os }) => acceptsClient(os, credentialsOf(config), server.clock.nowMs())),
    "the server is locked out",
  );
  return AUTHORITIES.flatMap((name) => {
    const own = { issuer: bundle.certs[name].crt, trusts: trustedCaPem(bundle, name) };
    const all = [own, ...running.map((uses) => uses[name])];
    server.require(
      all.every((a) => all.every((b) => a.trusts.includes(b.issuer))),
      `not all trust each other's ${name} authority`,
    );
    return all;
  });
}
