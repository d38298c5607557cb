// SPDX-License-Identifier: AGPL-3.0-or-later

/** One process of `batuta apply` in the simulated world. It can die before or after any call. @module */

import { isRolloutTaint } from "../../../adapters/kubernetes/placement_objects.ts";
import type {
  ApplyNode,
  ApplyOptions,
  ApplyPorts,
  Connection,
  Inspection,
} from "../../../cli/apply/ports.ts";
import { applyFiles } from "../../../cli/apply/run.ts";
import { PLAIN_SCHEMATIC } from "../../../controllers/config/install/install_image.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { KubernetesSession } from "../../../resources/kubernetes/session.ts";
import { needsExplicitReboot } from "../../../talos/config/effects/settings.ts";
import { endpointOf } from "../evidence_ports.ts";
import { Adapters } from "../server/adapters.ts";
import { clusterAdapters, runsInSimulation } from "../server/controllers.ts";
import { machineCalls, type Network } from "../server/network.ts";
import { withOutcomes } from "../server/outcomes.ts";
import { createPorts, type Ports } from "../server/ports.ts";
import { LOST } from "../server/server.ts";
import { observeCluster, reportClusters } from "../server/watches.ts";
import { parseConfig } from "../world/configs.ts";
import type { Machine } from "../world/machine.ts";
import type { RolloutSite } from "../world/site.ts";
import { CLUSTER, type World } from "../world/world.ts";
import { type ApiObjects, recordsOf, withTaints } from "./api_objects.ts";

/** The process, from its start to its exit. */
export class ApplyProcess {
  readonly lines: string[] = [];
  readonly ended: Promise<void>;
  /** Absent while it runs. */
  exitCode: number | undefined;
  /** How many moments before and after a write it has passed. */
  points = 0;
  readonly #site: RolloutSite;
  readonly #objects: ApiObjects;
  readonly #network: Network;
  readonly #ports: Ports;
  readonly #life = new AbortController();
  readonly #listeners = new Set<() => void>();
  #lastPoint = Infinity;
  #readsToLive = Infinity;
  #report: (() => void) | undefined;

  constructor(site: RolloutSite, objects: ApiObjects, identity: string, options: ApplyOptions) {
    const { world, judge: oracle } = site;
    const { signal } = this.#life;
    const mayFail = (share: number): void => {
      const isWrite = share === 1;
      if (isWrite) this.points++;
      else if (this.points >= this.#lastPoint) this.#readsToLive--;
      if (this.points >= this.#lastPoint && this.#readsToLive <= 0) this.kill();
      if (this.isKilled || world.chance.happens(world.lossRate * share)) throw LOST;
    };
    this.#site = site;
    this.#objects = objects;
    this.#network = { world, oracle, mayFail, signal };
    this.#ports = site.wrapPorts(withOutcomes(directPorts(this.#network, objects), world));
    const ports: ApplyPorts = {
      clock: world.clock,
      identity,
      signal,
      terminal: { print: (text) => this.#print(identity, text) },
      onInterrupt: (listener) => {
        this.#listeners.add(listener);
        return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
      },
      inspect: () => Promise.try(() => this.#inspect()),
      connect: (_nodes, cleanup) => this.#connect(cleanup),
      engine: {
        random: world.chance.next,
        backoff: { initialMs: 1_000, maximumMs: 20_000 },
        resyncMs: 1e9,
        sliceMs: Infinity,
      },
    };
    this.ended = applyFiles(options, ports).catch((error) => {
      if (!this.isKilled) world.violate("fatal", error.stack ?? formatError(error));
      return -1;
    }).then((code) => {
      this.exitCode = code;
      if (!this.isKilled) world.note(`${identity} exits with ${code}`);
    });
  }

  get isKilled(): boolean {
    return this.#life.signal.aborted;
  }

  get output(): string {
    return this.lines.join("\n");
  }

  /** Updates the inventory, as the connections would. */
  report(): void {
    if (!this.isKilled) this.#report?.();
  }

  /** SIGKILL. Calls that it has sent still arrive. */
  kill(): void {
    if (this.isKilled || this.exitCode !== undefined) return;
    this.#site.world.fault("the process is killed", `at point ${this.points}`);
    this.#life.abort();
  }

  /**
   * Kills it at one of the next moments before or after a write, of which the first is 1, or that
   * many moments before or after a read later.
   */
  killAt(point: number, reads: number = 0): void {
    this.#lastPoint = this.points + point;
    this.#readsToLive = reads;
  }

  /** Ctrl-C. */
  interrupt(): void {
    this.#site.world.command("Ctrl-C");
    for (const listener of this.#listeners) listener();
  }

  #print(identity: string, text: string): void {
    if (this.isKilled) return;
    this.lines.push(...text.split("\n"));
    this.#site.world.note(`${identity}> ${text}`);
  }

  #inspect(): Inspection {
    const { world } = this.#site;
    if (this.isKilled) throw LOST;
    const endpoints = this.#site.controlPlanes.map(({ id }) => endpointOf(id));
    const target = { cluster: CLUSTER, endpoints, authority: { crt: "", key: new Secret("") } };
    return {
      nodes: world.machines.filter(({ isReachable }) => isReachable).map(describeNode),
      failures: world.machines.filter(({ isReachable }) => !isReachable)
        .map(({ hostname }) => `${hostname}: no answer`),
      list: (path) => this.#ports.kubernetes.list(target, path),
      records: recordsOf(this.#network, this.#objects),
    };
  }

  async #connect(cleanup: AsyncDisposableStack): Promise<Connection> {
    const { world } = this.#site;
    const state = createState({ store: openMemoryStore(), clock: world.clock }, []);
    // Two processes may run at once, each with its own state.
    const view: World = Object.create(world, { state: { value: state } });
    const inventory = new Adapters(view);
    const report = (): Promise<unknown> =>
      Promise.all([inventory.report(0), ...reportClusters(view)]);
    let reporting = report();
    await reporting;
    await putResource(state, KubernetesSession, { id: CLUSTER, spec: { endpoints: ["any"] } });
    this.#report = () => void (reporting = report());
    cleanup.defer(async () => {
      this.#report = undefined;
      await reporting;
      await state.close();
    });
    const adapters = {
      kubernetes: this.#ports.kubernetes,
      ...clusterAdapters(this.#network, this.#ports),
      watches: { look: () => this.#look() },
    };
    return { state, adapters: adapters as Connection["adapters"], runs: runsInSimulation };
  }

  #look(): ReturnType<typeof observeCluster> {
    const seen = observeCluster(this.#site.world);
    if ("error" in seen) return seen;
    const nodes = seen.nodes.map((node) => (
      {
        ...node,
        hasRolloutTaint: this.#objects.taints.get(node.name)?.some(isRolloutTaint) ?? false,
      }
    ));
    return { ...seen, nodes };
  }
}

function describeNode(machine: Machine): ApplyNode {
  const { id, hostname, nodeName, address, config, stored, stage, boot } = machine;
  return {
    id,
    name: hostname,
    nodename: nodeName,
    domainname: "",
    role: machine.isControlPlane ? "controlplane" : "worker",
    address,
    addresses: [`${address}/24`],
    links: [],
    isUnsigned: false,
    config: config?.text ?? "",
    storedConfig: stored?.text ?? "",
    talosVersion: machine.version,
    schematic: machine.schematic || PLAIN_SCHEMATIC,
    boot,
    isReady: stage === "running" && machine.isReady,
  };
}

/** Since 1.14, Talos takes every change at once, so a process can die while it owes the reboot. */
function directPorts(network: Network, objects: ApiObjects): Ports {
  const { world, oracle } = network;
  const plain = createPorts(network);
  const { write } = machineCalls(network);
  const leavesReboot = (id: string): boolean => needsExplicitReboot(world.machine(id).version);
  return {
    ...plain,
    kubernetes: withTaints(plain.kubernetes, network, objects),
    talos: {
      ...plain.talos,
      tryConfiguration: (target, ...rest) =>
        leavesReboot(target.machineId)
          ? write(target, () => "atOnce")
          : plain.talos.tryConfiguration(target, ...rest),
      applyConfiguration: (target, data, options) =>
        leavesReboot(target.machineId)
          ? write(target, (machine) => {
            const config = parseConfig(data);
            oracle.judgeConfiguration(machine, config);
            machine.apply(config, options?.trialMs, false);
            return "atOnce";
          })
          : plain.talos.applyConfiguration(target, data, options),
    },
  };
}
