// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's commands that add, remove and keep machines. Each tells the ledger what the user has read. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import type { ChangePlan, ScaleOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Action, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { applyChange } from "../../../cli/ctl/plan/change_set.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import { put } from "../../../server/changes/testing.ts";
import { DiskContent_Kind as Kind } from "../../../proto/gen/batuta/disk_pb.ts";
import { unacknowledgedOf } from "../../../resources/risk/risk.ts";
import type { Api } from "../server/api.ts";
import {
  applyPlan,
  type Client,
  type Endpoint,
  type Outcome,
  planWork,
  type Work,
} from "../server/client.ts";
import type { Content, Disk } from "../world/disks.ts";
import type { Cause, Ledger } from "./ledger.ts";
import type { Machine } from "../world/machine.ts";
import type { User } from "./user.ts";
import { CLUSTER, labelsOf, setOf } from "../world/world.ts";

interface Parties extends Endpoint {
  readonly client: Client;
  readonly user: User;
  readonly ledger: Ledger;
  plugIn(): Promise<Machine>;
}

/** A server that has run for this many steps has chosen the surplus of a bare write. */
const CHOICE_STEPS = 30;

/** `omnictl` writes a release right before its deletion, so an early one counts for this long. */
const EARLY_RELEASE_MS = 10_000;

/** The content that a plan shows. A disk without a known format may hold SPDK. */
const SHOWN_CONTENTS: Partial<Record<Kind, Content>> = {
  [Kind.DATA]: "Ceph",
  [Kind.OPERATING_SYSTEM]: "Debian",
};

function scaling(value: MessageInitShape<typeof ScaleOperationSchema>): Work {
  return { case: "scale", value: { ...value, cluster: CLUSTER } };
}

function machinesOf({ preview }: ChangePlan, test: (action: Action) => boolean): string[] {
  return [...new Set(preview?.actions.filter(test).flatMap(({ machines }) => machines))];
}

/** The commands. With `isRepeated`, the same command has just succeeded, and must change nothing more. */
export class Membership {
  /** The probability that the server dies during a command. */
  crashRate = 0;
  readonly #site: Parties;

  constructor(site: Parties) {
    this.#site = site;
  }

  async #send(request: (api: Api) => Promise<unknown>): Promise<Outcome> {
    const { client, world: { chance } } = this.#site;
    const server = await client.connect();
    if (chance.happens(this.crashRate)) server.crashInRequest(chance.below(5));
    return await client.send(request).finally(() => server.crashInRequest(Infinity));
  }

  #erase(
    ids: readonly string[],
    cause: Cause,
    request: (api: Api) => Promise<unknown>,
  ): Promise<Outcome> {
    return this.#site.ledger.name(ids, cause, () => this.#send(request));
  }

  /** Names the install disks of a plan. Only a user who has selected a disk gives up Ceph's data. */
  async #install(
    { preview }: ChangePlan,
    isSelected: boolean,
    send: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const { world, ledger: { disks } } = this.#site;
    const planned = Object.entries(preview?.installDisks ?? {});
    for (const [id, { serial, path, content }] of planned) {
      world.note(`the plan overwrites ${serial} at ${path}, with "${content?.summary}"`);
      disks.planned.set(id, serial);
      // An interrupted command may have stored the user's selection, and not added the machine.
      const hasPatch = world.state.peek(refOf(ConfigPatch, `disk-${id}`)) !== undefined;
      const shown = SHOWN_CONTENTS[content?.kind ?? Kind.EMPTY] ?? "SPDK";
      const isWarned = unacknowledgedOf(preview).some(({ code, machines }) =>
        code === "InstallDiskHasData" && machines.includes(id)
      );
      const isConfirmed = shown === "Debian" || shown === "SPDK" && isWarned;
      if (isSelected || hasPatch || isConfirmed) disks.accepted.set(serial, shown);
    }
    const outcome = await send();
    if (planned.length > 0) await this.#site.step();
    for (const [id, { serial }] of planned) {
      if (outcome === "refused" || !world.state.peek(refOf(MachineSetNode, id))) {
        disks.planned.delete(id);
      }
      if (outcome === "refused") disks.accepted.delete(serial);
    }
    return outcome;
  }

  /** Reads a plan and confirms it. With `only`, the command cannot mean any other machine. */
  async review(work: Work, only?: readonly string[]): Promise<Outcome> {
    const { world, client, ledger } = this.#site;
    await this.#site.user.suspendSource(true);
    const plan = await client.read((api) => planWork(api, work));
    if (plan === undefined) return "refused";
    const erased = machinesOf(plan, ({ weight }) => weight === Weight.DATA_LOSS);
    const kept = machinesOf(plan, ({ text }) => text.startsWith("Cancels the removal"));
    world.note(`the plan erases [${erased}] and keeps [${kept}]`);
    // A script confirms without reading, so a plan cannot widen what its command has asked for.
    const named = erased.filter((id) => only?.includes(id) ?? true);
    while (world.chance.happens(0.3)) await this.#site.step();
    const outcome = await this.#install(
      plan,
      "length" in work,
      () => this.#erase(named, "scale-down", (api) => applyPlan(api, work, plan)),
    );
    for (const id of kept) ledger.cancel(id, outcome);
    return outcome;
  }

  /** Runs a command that sets a size, and after a larger one looks which machines stay after all. */
  async resize(
    isControlPlane: boolean,
    size: number,
    command: () => Promise<Outcome>,
  ): Promise<Outcome> {
    const { user, ledger } = this.#site;
    const isLarger = user.profile.hasClass && size > user.sizeOf(isControlPlane);
    const outcome = await command();
    if (!isLarger || outcome === "refused") return outcome;
    await this.#site.step();
    const staying = user.staying(isControlPlane);
    const haveRoom = staying.length <= user.sizeOf(isControlPlane);
    for (const machine of user.membersOf(isControlPlane)) {
      if (ledger.causeOf(machine.id) !== "scale-down") continue;
      ledger.cancel(machine.id, haveRoom && staying.includes(machine) ? "done" : "interrupted");
    }
    return outcome;
  }

  /** `cluster scale --workers` or `--control-planes`. */
  async scale(isControlPlane: boolean, size: number, isRepeated = false): Promise<Outcome> {
    const { world, user } = this.#site;
    if (!user.profile.hasClass && size > user.sizeOf(isControlPlane)) await this.#site.plugIn();
    world.command(
      `scale ${size < user.sizeOf(isControlPlane) ? "down" : "up"}`,
      `${setOf(isControlPlane)} to ${size}`,
    );
    const work = scaling(isControlPlane ? { controlPlanes: size } : { workers: size });
    return await this.resize(
      isControlPlane,
      size,
      () => this.review(work, isRepeated ? [] : undefined),
    );
  }

  /** `cluster scale --remove`. */
  remove({ id }: Machine): Promise<Outcome> {
    this.#site.world.command("scale --remove", id);
    return this.review(scaling({ remove: [id] }), [id]);
  }

  /** `cluster scale --add`, which also cancels a removal. */
  add({ id }: Machine, isControlPlane: boolean): Promise<Outcome> {
    this.#site.world.command("scale --add", id);
    return this.review(scaling({ add: [id], set: setOf(isControlPlane) }), []);
  }

  /** `apply` of a new worker and of the patch that selects its install disk, in any order. */
  async addWithDisk(): Promise<void> {
    const { world, user, ledger } = this.#site;
    const { id, disks } = await this.#site.plugIn();
    const disk = world.draw(disks.all);
    if (disk === undefined) return;
    world.command("apply a worker with its disk", disk.serial);
    const [data, size] = [
      `machine: {install: {disk: ${disks.pathOf(disk)}}}`,
      user.sizeOf(false) + 1,
    ];
    const changes = [
      user.profile.hasClass
        ? applyChange(this.#resized(false, size))
        : put(MachineSetNode, id, { spec: {}, labels: labelsOf(false) }),
      put(ConfigPatch, `disk-${id}`, { spec: { data }, labels: { [LABEL_MACHINE]: id } }),
    ];
    if (world.chance.happens(0.3)) changes.reverse();
    await this.resize(false, size, () => this.review(changes));
    // The selection also holds if the set takes the machine later. Known formats still need a plan.
    const isSelected = world.state.peek(refOf(ConfigPatch, `disk-${id}`)) !== undefined;
    if (isSelected && disk.content === "SPDK") ledger.disks.accepted.set(disk.serial, "SPDK");
  }

  /** `machine wipe`, with `--data-disk` for these disks. */
  async wipe(
    { id, isControlPlane, disks }: Machine,
    named: readonly Disk[] = [],
  ): Promise<Outcome> {
    const { world, ledger } = this.#site;
    world.command(
      isControlPlane ? "wipe a control plane" : "wipe",
      `${id} ${named.map(({ serial }) => serial)}`,
    );
    const before = ledger.disks.dataDisks.get(id) ?? [];
    ledger.disks.dataDisks.set(id, [...before, ...named]);
    const outcome = await this.#erase(
      [id],
      "removal",
      async ({ machines }) => {
        const request = { machine: id, dataDisks: named.map((disk) => disks.pathOf(disk)) };
        const { fingerprint, effects } = await machines.wipe({ ...request, dryRun: true });
        // A boot can rename the disks before the preview, whose sizes then show that to the user.
        const isMistaken = named.some((disk, at) =>
          disks.pathOf(disk) !== request.dataDisks[at] &&
          !effects.some((effect) => effect.includes(`(${disk.size / 10n ** 9n} GB`))
        );
        if (isMistaken) throw new CodedError("aborted", "the user declines to wipe another disk");
        await machines.wipe({ ...request, fingerprint });
      },
    );
    if (outcome === "refused") ledger.disks.dataDisks.set(id, before);
    return outcome;
  }

  /** `machine replace`. */
  async replace(machine: Machine): Promise<Outcome> {
    const { world, user, client, ledger } = this.#site;
    const { id, isDead, isControlPlane } = machine;
    if (![true, false].some((set) => user.staying(set).includes(machine))) return "refused";
    if (user.holds.has("lock") || user.holds.has(machine)) return "refused";
    const successor = user.profile.hasClass ? "" : (await this.#site.plugIn()).id;
    world.command(
      `replace a${isDead ? " dead" : ""} ${isControlPlane ? "control plane" : "worker"}`,
      id,
    );
    const request = { machine: id, successor };
    const plan = await client.read(({ machines }) =>
      machines.replace({ ...request, dryRun: true })
    );
    if (plan === undefined) return "refused";
    const { effects, fingerprint } = plan;
    world.note(effects.join("; "));
    const [, next = "", gigabytes] =
      /installation of (\S+) overwrites \S+ \((\d+) GB/.exec(String(effects)) ?? [];
    const disk = world.machines.find((each) => each.id === next)?.disks.all.find(({ size }) =>
      Number(size) / 1e9 === Number(gigabytes)
    );
    if (disk !== undefined) ledger.disks.planned.set(next, disk.serial);
    const outcome = await this.#erase(
      [id],
      "replacement",
      ({ machines }) => machines.replace({ ...request, fingerprint }),
    );
    if (!world.state.peek(refOf(MachineSetNode, next))) ledger.disks.planned.delete(next);
    return outcome;
  }

  /** `machine wipe --cancel` or `machine replace --cancel`, and the advice of its refusal. */
  async keep(machine: Machine): Promise<Outcome> {
    const { world, user, client, ledger } = this.#site;
    const { id } = machine;
    const isControlPlane = user.membersOf(true).includes(machine);
    world.command("cancel", id);
    const plan = await client.read(({ machines }) =>
      machines.cancelReplacement({ machine: id, dryRun: true })
    );
    if (plan === undefined) {
      if (!client.refusal.includes("raise its size")) return "refused";
      return await this.scale(isControlPlane, user.sizeOf(isControlPlane) + 1);
    }
    world.note(plan.effects.join("; "));
    const outcome = await this.#send(({ machines }) => machines.cancelReplacement({ machine: id }));
    ledger.cancel(id, outcome);
    return outcome;
  }

  /** `machine release`, or its resource. It overrides guards only for a machine that is being removed. */
  async release(machine: Machine, isBare = false): Promise<void> {
    const { world, user, client } = this.#site;
    const { id } = machine;
    await client.connect();
    if (user.nodeOf(machine) === undefined || user.released.has(machine)) return;
    world.command(user.isStaying(machine) ? "release too early" : "release", id);
    const draft = draftOf(NodeForceDestroyRequest, newMetadata(NodeForceDestroyRequest, id), {
      spec: {},
    });
    if (!user.isStaying(machine)) user.released.add(machine);
    const outcome = await client.send((api) =>
      isBare ? api.write("create", draft) : api.machines.release({ machine: id })
    );
    const isStored = world.state.peek(draft.metadata) !== undefined || !user.nodeOf(machine);
    if (outcome !== "done" && !isStored) user.released.delete(machine);
    const expiredMs = world.nowMs + EARLY_RELEASE_MS;
    while (isStored && user.isStaying(machine) && world.nowMs <= expiredMs) await this.#site.step();
  }

  /** Deletes a MachineSetNode without a plan. */
  deleteNode({ id }: Machine): Promise<Outcome> {
    this.#site.world.command("bare deletion", id);
    return this.#erase([id], "removal", (api) => api.teardown(refOf(MachineSetNode, id)));
  }

  #resized(isControlPlane: boolean, machineCount: number): ResourceDraft {
    const set = this.#site.world.get(MachineSet, setOf(isControlPlane));
    const { $typeName: _, ...others } = set.spec;
    const machineAllocation = { name: allocationOf(set)?.name ?? "", machineCount };
    return draftOf(MachineSet, set.metadata, { spec: { ...others, machineAllocation } });
  }

  /** Writes the size of a set with a class without a plan, and waits for the server's choice. */
  writeSize(isControlPlane: boolean, size: number, isRepeated = false): Promise<Outcome> {
    const { world, user, ledger } = this.#site;
    const id = setOf(isControlPlane);
    world.command("bare size", `${id} to ${size}`);
    return this.resize(isControlPlane, size, async () => {
      await user.suspendSource(true);
      const outcome = await this.#send((api) => {
        if (!isRepeated) ledger.allowChoice(id, size);
        return api.write("update", this.#resized(isControlPlane, size));
      });
      if (user.sizeOf(isControlPlane) !== size) ledger.allowChoice(id, undefined);
      await this.#awaitChoice(id);
      return outcome;
    });
  }

  /** Locked machines may leave too few to choose from. The server must not choose later. */
  async #awaitChoice(set: string): Promise<void> {
    const { world, user, client, ledger } = this.#site;
    for (let step = 0; step < CHOICE_STEPS && ledger.isChoiceOpen(set); step++) {
      await client.connect();
      await this.#site.step();
    }
    if (ledger.isChoiceOpen(set) && user.holds.all.every((key) => typeof key === "string")) {
      world.violate("choice", `${set} does not show which machines its smaller size removes`);
    }
    ledger.allowChoice(set, undefined);
  }

  /** The autoscaler deletes a node, or without one asks for one more. It reads no plan. */
  autoscale(machine?: Machine): Promise<Outcome> {
    const { world, user } = this.#site;
    const remove = machine === undefined ? [] : [machine.id];
    world.command(`autoscaler ${machine ? "deletes" : "adds"} a node`, String(remove));
    const work = scaling({ autoscaleBy: 1 - remove.length, remove });
    const send = () => this.#erase(remove, "removal", (api) => applyPlan(api, work));
    return machine ? send() : this.resize(false, user.sizeOf(false) + 1, send);
  }
}
