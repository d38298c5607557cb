// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `rotation`: both CAs are rotated, while the server crashes, machines are
 * unreachable, one machine joins, and configurations take effect late. At every moment the server
 * and all machines must trust each other. The seed fixes the choices, but not the generated keys.
 *
 * @module
 */

import { credentialsOf } from "../../../controllers/shared/talos_target.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterTaint } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import {
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { configFacts } from "../../../talos/config/documents.ts";
import { bundleOfSecrets, trustedCaPem } from "../../../talos/config/secrets/bundle.ts";
import type { OpenDedicatedSession } from "../../../talos/dedicated_session.ts";
import { endpointOf } from "../evidence_ports.ts";
import { machineCalls } from "../server/network.ts";
import type { SimulationResult } from "../simulation.ts";
import { plugIn, startCluster } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { acceptsClient, type Trust } from "../world/trust.ts";
import { FIRST_VERSION, NEWEST_TALOS } from "../world/versions.ts";
import { CLUSTER, type World } from "../world/world.ts";

const REST_MS = 60 * MINUTE_MS;
const UNTRUSTED = new CodedError("unauthenticated", "certificate signed by unknown authority");

/** Runs one seed, with faults for this many steps. */
export async function simulateRotation(seed: number, steps = 150): Promise<SimulationResult> {
  const talos = [FIRST_VERSION, "1.14.0", NEWEST_TALOS][seed % 3] ?? FIRST_VERSION;
  await using site = await startCluster({ seed, talos, controlPlanes: 2, workers: 1 });
  const { world, user, world: { chance, machines } } = site;
  const [apis, issuers] = [new TalosApis(world), new Set<string>()];
  await site.stopServer();
  verifyCertificates(site, apis);
  site.stepMs = 8_000;
  site.losesEphemeralResources = true;
  site.calls.listeners.push(({ machine: { id }, config }) => {
    const { osCa, kubernetesCa } = configFacts(config?.documents ?? []);
    if (config?.isControlPlane || !osCa?.key && !kubernetesCa?.key) return;
    world.violate("secrets", `the worker ${id} gets the key of a CA`);
  });
  await user.put(ClusterTaint, CLUSTER, { spec: {} });
  const [joinsAt, osAt, k8sAt] = [chance.below(steps / 2), chance.below(4), chance.below(4)];
  const isOver = () =>
    peekResource(world.state, ClusterTaint, CLUSTER)?.metadata.phase !== "running";
  const endMs = world.nowMs + steps * site.stepMs + REST_MS;
  for (let at = 0; world.nowMs < endMs && !isOver() && world.problems.length === 0; at++) {
    world.lossRate = at < steps ? 0.02 : 0;
    if (at === osAt) await user.put(RotateTalosCA, CLUSTER, { spec: {} });
    if (at === k8sAt) await user.put(RotateKubernetesCA, CLUSTER, { spec: {} });
    if (at === joinsAt) await user.add(plugIn(world, talos), false);
    if (at < steps) disturb(site);
    apis.advance();
    await site.step();
    for (const { issuer } of judgeTrust(site, apis)) issuers.add(issuer);
  }
  await site.pass(MINUTE_MS);
  apis.advance(Infinity);
  const trustsOld = (machine: Machine): boolean =>
    [apis.usedBy(machine), ...kubernetesTrustOf(machine)]
      .some((each) => each?.trusts !== each?.issuer);
  const problem = [
    !isOver() && "it has not ended",
    issuers.size !== 4 && `two requests led to ${issuers.size - 2} new CAs`,
    world.get(SecretRotation).spec.certs !== undefined && "an old key is kept",
    ...machines.filter(trustsOld).map(({ id }) => `${id} trusts an old CA`),
  ].find(Boolean);
  if (problem) world.violate("rotation", problem);
  return site.resultOf(seed);
}

function disturb({ world, server, world: { chance } }: RolloutSite): void {
  if (chance.happens(0.08)) server?.crashAfter(chance.below(20));
  const machine = chance.happens(0.03) && world.draw(world.machines);
  if (!machine) return;
  world.fault("tunnel cut", machine.id);
  machine.tunnelCutUntilMs = world.nowMs + chance.below(2 * MINUTE_MS);
}

/** The CAs that the Talos APIs use. Only a call reveals when a configuration has taken effect. */
class TalosApis {
  readonly #world: World;
  readonly #used = new Map<Machine, Trust>();
  /** The CAs of the last configuration, and when they take effect. */
  readonly #told = new Map<Machine, Trust & { dueMs: number | undefined }>();

  constructor(world: World) {
    this.#world = world;
    this.advance(Infinity);
  }

  usedBy(machine: Machine): Trust | undefined {
    return this.#used.get(machine);
  }

  /** When a worker's CAs change, it takes its certificate and its CAs from any control plane. */
  advance(nowMs = this.#world.nowMs): void {
    const world = this.#world;
    for (const machine of world.machines) {
      const { talosTrust: wanted } = machine.config ?? {};
      if (wanted === undefined) continue;
      let told = this.#told.get(machine);
      if (told?.trusts !== wanted.trusts) {
        told = { ...wanted, dueMs: world.nowMs + world.chance.pick([0, 0, 20_000, 3 * MINUTE_MS]) };
        this.#told.set(machine, told);
      }
      if (told.dueMs === undefined || nowMs < told.dueMs) continue;
      told.dueMs = undefined;
      const trustd = world.draw(world.machines.filter(({ isControlPlane }) => isControlPlane));
      const used = machine.isControlPlane ? wanted : trustd && this.#used.get(trustd);
      if (used !== undefined) this.#used.set(machine, used);
    }
  }
}

/** The calls with which the server tests a new CA verify the certificates of both sides. */
function verifyCertificates(site: RolloutSite, apis: TalosApis): void {
  const { world } = site;
  site.extraAdapters = (network) => ({
    visit: (target) =>
      machineCalls(network).read(target, (machine) => {
        if (!acceptsClient(apis.usedBy(machine), target.credentials, world.nowMs)) throw UNTRUSTED;
        return { [Symbol.dispose]() {} } as Awaited<ReturnType<OpenDedicatedSession>>;
      }),
  });
  site.wrapPorts = (ports) => ({
    ...ports,
    kubernetes: {
      ...ports.kubernetes,
      health(target, options) {
        const { endpoints, authority: { crt }, accepted = "" } = target;
        const isTrusted = world.machines.filter(({ id }) => endpoints.includes(endpointOf(id)))
          .flatMap((machine) => kubernetesTrustOf(machine, "kube-apiserver"))
          .some(({ issuer, trusts }) => trusts.includes(crt) && (crt + accepted).includes(issuer));
        return isTrusted
          ? ports.kubernetes.health(target, options)
          : Promise.resolve({ isReady: false, reason: UNTRUSTED.message });
      },
    },
  });
}

/** The Kubernetes CAs with which the components of a machine, or one of them, have started. */
function kubernetesTrustOf({ components }: Machine, only?: string): Trust[] {
  return (components?.runningAuthorities ?? []).filter(([name]) => name === (only ?? name))
    .map(([, trusts]) => ({ issuer: trusts.split(/(?=-----BEGIN)/)[0] ?? "", trusts }));
}

/** Checks that the server and all machines trust each other, and returns their CAs. */
function judgeTrust(site: RolloutSite, apis: TalosApis): Trust[] {
  const { world, world: { machines, nowMs } } = site;
  const bundle = bundleOfSecrets(world.get(ClusterSecret).spec);
  const running = {
    os: machines.flatMap((machine) => apis.usedBy(machine) ?? []),
    k8s: machines.flatMap((machine) => kubernetesTrustOf(machine)),
  };
  const credentials = credentialsOf(world.get(TalosConfig));
  if (!running.os.every((each) => acceptsClient(each, credentials, nowMs))) {
    world.violate("trust", "the server is locked out");
  }
  for (const { spec } of site.list(ClusterMachineConfig)) {
    if (spec.generationError !== "") world.violate("rotation", spec.generationError);
  }
  return (["os", "k8s"] as const).flatMap((name) => {
    const own = { issuer: bundle.certs[name].crt, trusts: trustedCaPem(bundle, name) };
    const all = [own, ...running[name]];
    if (!all.every((a) => all.every((b) => a.trusts.includes(b.issuer)))) {
      world.violate("trust", `not all trust each other's ${name} CA`);
    }
    return all;
  });
}
