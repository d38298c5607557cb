// SPDX-License-Identifier: AGPL-3.0-or-later

/** The random commands and faults of a run. @module */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { Machine } from "../world/machine.ts";
import type { Site } from "./site.ts";
import { ROLLOUTS } from "./holds.ts";
import { BAD_KUBERNETES, GOOD_KUBERNETES } from "./versions.ts";
import { CLUSTER, type World } from "../world/world.ts";
import { hasEtcdControllers } from "../../../lab/versions.ts";

const HOOK_JOBS = ["set", "silence", "expire", "unset"] as const;

/** Starts an operation that removes no machine. */
export async function startOperation(site: Site): Promise<void> {
  const { world, user, membership } = site;
  const { chance } = world;
  const machine = world.draw(
    user.staying(chance.happens(world.profile.controlPlanes === 1 ? 0.8 : 0.4)),
  );
  if (machine === undefined) return;
  const breakComponent = (): Promise<void> => {
    const program = chance.pick(["kubelet", "kubelet", "kube-apiserver", "kube-scheduler", "etcd"]);
    return user.patches.breakComponent(program, program === "etcd" || chance.happens(0.4));
  };
  const { good, unhealthy, crashing, refused } = user.profile.talos;
  const mode = chance.pick(["plain", "plain", "plain", "now", "staged"] as const);
  const reboot = () => user.request(machine, Purpose.REBOOT, chance.happens(0.2));
  const changeEtcd = (): Promise<void> =>
    chance.happens(0.5) ? user.patches.change("etcd") : user.patches.breakComponent("etcd", false);
  await chance.pick([
    () => user.patches.change("udev"),
    ...user.profile.hasWaves
      ? Array.from({ length: 4 }, () => () => user.patches.change("label"))
      : [],
    () => user.patches.change(chance.pick(["sysctl", "sysctl", "kubelet", "kube-apiserver"])),
    breakComponent,
    breakComponent,
    () => user.upgrade("talos", chance.pick(good), mode),
    () => user.upgrade("talos", chance.pick([unhealthy, unhealthy, crashing, refused]), mode),
    // A staged upgrade of Kubernetes also syncs manifests, which this world lacks.
    () =>
      user.upgrade(
        "kubernetes",
        chance.pick([...GOOD_KUBERNETES, ...BAD_KUBERNETES]),
        mode === "staged" ? "plain" : mode,
      ),
    () => chance.pick([rotateCa, stagePatch])(site),
    ...hasEtcdControllers(user.version) ? Array.from({ length: 6 }, () => changeEtcd) : [],
    () => user.profile.hasProvider || membership.addWithDisk(),
    reboot,
    reboot,
    () => user.request(machine, Purpose.DRAIN, chance.happens(0.2)),
    () => user.takeOutOfService(machine, chance.happens(0.5), chance.happens(0.2)),
    () => user.defragment(chance.happens(0.3)),
    () => wipeFreeDisk(site),
  ])();
  if (!user.profile.hasWindows || !chance.happens(0.2)) return;
  user.hasUrgentRollout = true;
  await user.run("resume --now", ["rollout", "resume", `${CLUSTER}/config`, "--now"]);
}

/** Rotates one of the two CAs. */
export async function rotateCa({ world, user }: Site): Promise<void> {
  user.hasRotatedCa = true;
  const authority = world.chance.pick(["kubernetes-ca", "talos-ca"]);
  await user.run("rotate the CA", ["cluster", "rotate", CLUSTER, authority, "--no-wait"]);
}

async function stagePatch({ world, user }: Site): Promise<void> {
  const name = `staged-${world.commands}`;
  await user.run(
    "staged patch",
    ["fleet", "patch", name, "--cluster", CLUSTER, "--file", "FILE", "--soak=0", "--no-wait"],
    `machine: {sysctls: {${name}: "1"}}`,
  );
}

/** `machine wipe --disk`, for a new machine or, by mistake, for any. */
async function wipeFreeDisk(site: Site): Promise<void> {
  const { world, client, ledger } = site;
  const machine = world.chance.happens(0.3) && world.draw(world.machines) || await site.plugIn();
  const disk = world.draw(machine.disks.all.filter(({ content }) => content !== "Talos"));
  if (disk === undefined) return;
  world.command("wipe --disk", disk.serial);
  await client.send(async ({ machines }) => {
    const path = machine.disks.pathOf(disk);
    const request = { machine: machine.id, disks: [path] };
    const { fingerprint } = await machines.wipe({ ...request, dryRun: true });
    // The plan shows another disk, so the user does not confirm it.
    if (machine.disks.pathOf(disk) !== path) return;
    ledger.disks.freeDisks.add(disk);
    await machines.wipe({ ...request, fingerprint });
  });
}

/** Takes something back, as a user does who has noticed a problem or changed their mind. */
export async function undoSomething(site: Site): Promise<void> {
  const { world, user, membership } = site;
  const [hold, machine] = [world.draw(user.holds.all), world.draw(world.machines)];
  const staying = [true, false].flatMap((set) => user.staying(set));
  const leaving = world.draw(world.machines.filter((m) => user.nodeOf(m) && !staying.includes(m)));
  await world.chance.pick([
    () => hold && user.holds.lift(hold),
    () => hold && user.holds.lift(hold),
    () => user.patches.revert(),
    () => user.upgrade("talos"),
    () => user.upgrade("kubernetes"),
    () => machine && user.withdraw(machine),
    () => leaving && membership.keep(leaving),
    () => finishHardwareWork(site),
  ])();
}

/** Pauses or locks, or lets something fail. Half of the time, a node that is cordoned is hit. */
export async function disturb(site: Site): Promise<void> {
  const { world, user, server, hooks, workloads } = site;
  const { chance, nowMs, nodes } = world;
  const members = world.machines.filter(({ config, isDead }) => config !== undefined && !isDead);
  const cordoned = members.filter(({ id }) => nodes.get(id)?.isCordoned);
  const machine = chance.happens(0.5) && world.draw(cordoned) || world.draw(members);
  if (machine === undefined) return;
  const node = nodes.get(machine.id);
  const ms = chance.pick([10_000, 70_000, 70_000, 150_000]) + chance.below(30_000);
  const some = chance.happens(0.15) ? members : [machine];
  const fault = (name: string, strike: (each: Machine) => unknown, hit = [machine]) => (): void => {
    world.fault(`${name}`, `${hit.map(({ id }) => id)} ${Math.round(ms / 1000)} s`);
    hit.forEach(strike);
  };
  const cutPower = fault("power cut", (each) => each.cutPower(ms), some);
  const cutTunnel = fault("tunnel cut", (each) => each.tunnelCutUntilMs = nowMs + ms, some);
  const crash = fault("server crash", () => server?.crashAfter(chance.below(12)));
  const uncordon = fault("uncordon with kubectl", () => node && (node.isCordoned = false));
  const kill = fault(`death${machine.isControlPlane ? " of a control plane" : ""}`, (each) => {
    each.isDead = true;
    each.cutPower(Infinity);
  });
  const powerAtOnce = (): Promise<void> => {
    const urgency = chance.pick(["none", "now", "force"]);
    return user.power(
      machine,
      urgency === "force" ? chance.pick(["shutdown", "reboot"]) : "shutdown",
      urgency,
    );
  };
  await chance.pick([
    () => user.holds.set("pause", chance.pick([{}, {}, { forMinutes: 2 }, { except: machine }])),
    () => chance.happens(0.3) ? user.holds.set("global pause") : pauseRollout(site),
    () => user.holds.set("lock"),
    () => user.staying(false).includes(machine) && user.holds.set(machine),
    ...hooks ? [fault("failing hook", () => hooks.failing = chance.pick(HOOK_JOBS))] : [],
    ...workloads ? [fault("missing ConfigMap", () => workloads.hasConfigMap = false)] : [],
    cutPower,
    cutPower,
    cutTunnel,
    cutTunnel,
    crash,
    crash,
    fault("partition", (each) => {
      each.isolatedUntilMs = nowMs + ms;
      if (chance.happens(0.5)) each.tunnelCutUntilMs = nowMs + ms;
    }),
    fault("crashing kubelet", (each) => {
      each.isHung = true;
      each.components?.breakKubelet();
    }),
    () => isExpendable(machine, site) && kill(),
    fault("tight PodDisruptionBudget", () => node && (node.isProtected = !node.isProtected)),
    fault("failing Job", () => world.isJobFailing = !world.isJobFailing),
    () => !user.wantsDrained(machine) && uncordon(),
    chance.pick([
      fault("new mainboard", (each) => each.replaceMainboard()),
      fault("copy", (each) => each.copiedUntilMs = nowMs + ms),
    ]),
    powerAtOnce,
    powerAtOnce,
    () => disturbEtcd(world),
    () => disturbEtcd(world),
    // The oracle knows the windows only in real time.
    () => world.profile.hasWindows || jumpClock(world),
    fault("slow calls", () => world.slowRate = chance.pick([0.1, 0.5])),
    fault("lost calls", () => world.lossRate = chance.pick([0.03, 0.15])),
  ])();
}

/** Pauses the first rollout that exists, from a random one on. */
async function pauseRollout({ world, user }: Site): Promise<void> {
  const first = world.chance.below(ROLLOUTS.length);
  for (const name of [...ROLLOUTS.slice(first), ...ROLLOUTS.slice(0, first)]) {
    await user.pauseRollout(name);
    if (user.holds.has(name)) return;
  }
}

function jumpClock(world: World): void {
  const minutes = world.chance.pick([5, 45, 180]);
  world.fault("clock jump", `${minutes} min`);
  world.serverClock.jump(minutes * 60_000);
}

function disturbEtcd(world: World): void {
  const { chance, etcd, databases, nowMs } = world;
  const member = world.draw(etcd.voters);
  if (member === undefined || !world.hasApi) return;
  const kind = chance.pick(["fragmented", "full", "full", "corrupt", "orphan"]);
  world.fault(`etcd, ${kind}`, member.hostname);
  if (kind === "fragmented") databases.fragment(etcd.members);
  if (kind === "full") databases.fill(etcd.members, nowMs);
  if (kind === "corrupt") databases.alarms.set("CORRUPT", { memberId: member.id, sinceMs: nowMs });
  if (kind === "orphan" && etcd.takesMember) etcd.add("orphan", "10.0.1.1", true).isRunning = false;
  if (kind === "full" && chance.happens(0.3)) databases.freeBytes.set(member, 0);
}

/** Whether etcd and the volumes survive the death of a machine. Otherwise only a backup would help. */
export function isExpendable(machine: Machine, { world, user }: Site): boolean {
  const { machines, etcd, volumes } = world;
  const lasting = machines.filter((other) =>
    other !== machine && !other.isDead && user.isStaying(other)
  );
  const voters = lasting.filter(({ member }) => etcd.voters.some((each) => each === member));
  return (!machine.isControlPlane || voters.length * 2 > etcd.members.length) &&
    volumes.every(({ current }) => lasting.some(({ id }) => current.has(id)));
}

/** Ends all faults that pass by themselves. Dead machines and crashing kubelets stay. */
export function endFaults(world: World): void {
  world.lossRate = world.slowRate = world.renameRate = 0;
  world.databases.alarms.delete("CORRUPT");
  for (const machine of world.machines) {
    machine.tunnelCutUntilMs = machine.isolatedUntilMs = machine.copiedUntilMs = 0;
    if (machine.stage === "off") machine.cutPower(0);
  }
}

/** The user switches machines on again, and confirms their new mainboards. */
export async function finishHardwareWork({ world, user }: Site): Promise<void> {
  for (const machine of world.machines) {
    if (machine.isRefused && machine.reachesServer) await user.readmit(machine);
  }
  for (const machine of world.machines.filter(({ isSwitchedOff }) => isSwitchedOff)) {
    world.command("switch on", machine.id);
    machine.switchOn();
    if (user.outOfService.has(machine)) await user.withdraw(machine);
  }
}
