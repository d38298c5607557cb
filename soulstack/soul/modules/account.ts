// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.user` and `core.group` with `useradd`, `groupadd` and the related programs.
 *
 * @module
 */

import {
  type AccountKind,
  findAccount,
  getAccountId,
  refuseOtherId,
  refuseTakenId,
  simulateAccount,
} from "../host/accounts.ts";
import { failure } from "../host/failure.ts";
import { type Host, runChecked } from "../host/host.ts";
import { type Module, type Params, type Plan, programStep, type Step } from "../host/plan.ts";
import { loginSteps } from "./user_login.ts";

type User = Params<"core.user.present">;

function option(flag: string, value: string | number | undefined): string[] {
  return value === undefined || value === "" ? [] : [flag, String(value)];
}

async function newUserStep(
  { name, uid, shell, home, comment, group, groups = [], system }: User,
  host: Host,
): Promise<Step> {
  await refuseTakenId(host, "user", uid);
  for (const each of group === undefined ? groups : [group, ...groups]) {
    await getAccountId(host, "group", each);
  }
  // useradd fails to create the user's own group if an earlier task has already created it.
  const hasOwnGroup = host.memory.accounts.has(`group ${name}`) ||
    await findAccount(host, "group", name);
  const primary = group ?? (hasOwnGroup ? name : undefined);
  const options = [
    system ? ["-r"] : [],
    primary === undefined ? ["-U"] : ["-g", primary],
    option("-u", uid),
    option("-s", shell),
    option("-d", home),
    option("-c", comment),
    option("-G", groups.join(",")),
  ].flat();
  return {
    ...programStep(host, `create the user ${name}`, ["useradd", "-M", ...options, "--", name]),
    foresee() {
      simulateAccount(host, "user", name, uid);
      if (primary !== undefined) return;
      simulateAccount(host, "group", name);
      host.memory.subjects.add(`group "${name}"`);
    },
  };
}

async function correctionSteps(
  user: User,
  account: readonly string[],
  host: Host,
): Promise<Step[]> {
  const { name, group, groups = [] } = user;
  const [, , , gid, comment, home, shell] = account;
  refuseOtherId("user", account, user.uid);
  const steps: Step[] = [];
  const change = (summary: string, ...options: string[]) =>
    steps.push(programStep(host, summary, ["usermod", ...options, "--", name]));
  if (user.shell && user.shell !== shell) {
    change(`change the shell of ${name} from ${shell} to ${user.shell}`, "-s", user.shell);
  }
  if (user.home && user.home !== home) {
    change(`change the home of ${name} from ${home} to ${user.home}`, "-d", user.home);
  }
  if (user.comment !== undefined && user.comment !== comment) {
    change(
      `change the comment of ${name} from "${comment}" to "${user.comment}"`,
      "-c",
      user.comment,
    );
  }
  const isMoved = group !== undefined && await getAccountId(host, "group", group) !== Number(gid);
  if (isMoved) change(`change the group of ${name} to ${group}`, "-g", group);
  // `id -G` prints the primary group first. Skip that group if the user is leaving it.
  const held = groups.length === 0
    ? []
    : (await runChecked(host, ["id", "-G", "--", name])).split(" ").map(Number).slice(
      isMoved ? 1 : 0,
    );
  for (const each of new Set(groups)) {
    if (!held.includes(await getAccountId(host, "group", each))) {
      change(`add ${name} to the group ${each}`, "-a", "-G", each);
    }
  }
  for (const each of new Set(user.groups_absent)) {
    if (!(await findAccount(host, "group", each))?.[3]?.split(",").includes(name)) continue;
    const command = ["gpasswd", "-d", name, "--", each];
    steps.push(programStep(host, `remove ${name} from the group ${each}`, command));
  }
  return steps;
}

async function checkAbsentGroups(
  { name, group, groups = [], groups_absent = [] }: User,
  account: readonly string[] | undefined,
  host: Host,
): Promise<void> {
  for (const each of groups_absent) {
    const isPrimary = group === undefined && account
      ? (await findAccount(host, "group", each))?.[2] === account[3]
      : each === (group ?? name);
    if (!isPrimary && !groups.includes(each)) continue;
    const reason = isPrimary
      ? 'it is the primary group; set another "group"'
      : '"groups" has it too';
    throw failure("invalid_params", `Cannot remove ${name} from the group "${each}": ${reason}`);
  }
}

async function refuseGroupInUse(host: Host, [name, , gid]: readonly string[]): Promise<void> {
  for (const line of (await runChecked(host, ["getent", "passwd"])).split("\n")) {
    const [user, , , primary] = line.split(":");
    if (primary !== gid || host.memory.subjects.has(`user "${user}"`)) continue;
    throw failure(
      "in_use",
      `Cannot remove the group "${name}": it is the primary group of "${user}"`,
    );
  }
}

async function planRemoval(kind: AccountKind, name: string, host: Host): Promise<Plan> {
  const account = await findAccount(host, kind, name);
  if (account?.[2] === "0") {
    throw failure("protected", `Cannot remove the ${kind} "${name}": its ID is 0`);
  }
  if (account && kind === "group") await refuseGroupInUse(host, account);
  const step = {
    ...programStep(host, `remove the ${kind} ${name}`, [`${kind}del`, "--", name]),
    foresee() {
      host.memory.removedAccounts.add(`${kind} ${name}`);
      // userdel may also remove the user's own group.
      host.memory.subjects.add(`group "${name}"`);
    },
  };
  return { subject: `${kind} "${name}"`, steps: account ? [step] : [], result: { name } };
}

export const accountModule: Module<"user" | "group"> = {
  async "core.user.present"(user, host) {
    const account = await findAccount(host, "user", user.name);
    await checkAbsentGroups(user, account, host);
    return {
      subject: `user "${user.name}"`,
      steps: [
        ...account ? await correctionSteps(user, account, host) : [await newUserStep(user, host)],
        ...await loginSteps(user, account, host),
      ],
      result: { name: user.name, created: !account },
    };
  },

  async "core.group.present"({ name, gid, system }, host) {
    const account = await findAccount(host, "group", name);
    if (account) refuseOtherId("group", account, gid);
    else await refuseTakenId(host, "group", gid);
    const step = {
      ...programStep(host, `create the group ${name}`, [
        "groupadd",
        ...system ? ["-r"] : [],
        ...option("-g", gid),
        "--",
        name,
      ]),
      foresee: () => simulateAccount(host, "group", name, gid),
    };
    return {
      subject: `group "${name}"`,
      steps: account ? [] : [step],
      result: { name, created: !account },
    };
  },

  "core.user.absent": ({ name }, host) => planRemoval("user", name, host),
  "core.group.absent": ({ name }, host) => planRemoval("group", name, host),
};
