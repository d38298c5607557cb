// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks runs over SSH against Ansible: `soulctl apply` on hosts that have nothing installed,
 * and later runs of `soulctl apply` and of a Keeper. A numeric argument sets the number of hosts.
 *
 * All hosts are one sshd on loopback. Each has its own key and home folder, and so its own cache.
 * Every run opens new connections. CPU time includes sshd and the processes on the hosts.
 *
 * @module
 */

import { jsonb } from "../../soulstack/keeper/store/records.ts";
import { runProgram } from "../support/run_program.ts";
import { until } from "../keeper/agents.ts";
import { startStack } from "../keeper/harness.ts";
import { writeFiles } from "../support/write_files.ts";
import { cpuMs, report, sized } from "./figures.ts";
import { prepareAnsible } from "./keeper_peers.ts";
import { fileTasks, namesOf, startBenchKeeper, timeFiles } from "./keeper_setup.ts";
import { startSshHosts } from "./ssh_hosts.ts";

interface Cost {
  readonly wall: number;
  readonly cpu: number;
}

await using stack = await startStack();
const { folder, sql } = stack;
const sids = namesOf("ssh", Number(Deno.args[0] ?? sized(50, 2)));
const { sshd, sshConfig } = await startSshHosts(stack, sids);
writeFiles(folder, {
  "files/destiny.yml": "name: files",
  "files/tasks/main.yml": JSON.stringify(fileTasks(stack)),
});
const keeper = await startBenchKeeper(stack, {
  push: { identities: { default: { ssh_config: true } }, ssh_config_file: sshConfig, cache: true },
});
const target = jsonb(sql, { soul_path: `${folder}/none` });
await sql`insert into souls (sid, transport, ssh_target) select unnest(${sids}::text[]), 'ssh', ${target}`;
await keeper.incarnate("pushed", sids);
const ansible = await prepareAnsible(stack, sshd, sshConfig, sids);

/** The CPU time of the commands, the Keeper and the hosts so far, without PostgreSQL and Redis. */
async function totalCpuMs(): Promise<number> {
  const { pid } = keeper.child;
  const parts = [cpuMs(pid), ...[pid, sshd.pid, Deno.pid].map((each) => cpuMs(each, "children"))];
  return (await Promise.all(parts)).reduce((sum, part) => sum + part);
}

async function measure(apply: () => Promise<unknown>): Promise<Cost> {
  const before = await totalCpuMs();
  const wall = await timeFiles(stack, sids, apply);
  await ansible.disconnect();
  await until(
    "all SSH sessions have ended",
    () => Deno.readTextFileSync(`/proc/${sshd.pid}/task/${sshd.pid}/children`) === "",
  );
  return { wall, cpu: await totalCpuMs() - before };
}

function compare(run: string, ours: Cost, theirs: Cost): void {
  const [name, peer] = [`two files on ${sids.length} hosts, ${run}`, "Ansible 2.19"];
  report(name, ours.wall, "ms", { peer, peerValue: theirs.wall });
  report(`${name}: CPU`, ours.cpu, "ms", { peer, peerValue: theirs.cpu });
}

function apply(): Promise<unknown> {
  const args = ["soulctl", "apply", "files", "--inventory", "hosts", "--ssh-config", sshConfig];
  return runProgram(keeper.program, args, { cwd: folder });
}

const first = await measure(apply);
const later = await measure(apply);
// Ansible keeps nothing on the hosts, so its one run is the baseline for all three.
const theirs = await measure(ansible.play);
compare("soulctl apply, first contact", first, theirs);
compare("soulctl apply, later run", later, theirs);
compare("Keeper, later run", await measure(() => keeper.applyFiles("pushed")), theirs);
