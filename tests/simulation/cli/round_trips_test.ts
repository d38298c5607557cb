// SPDX-License-Identifier: AGPL-3.0-or-later

// Limits what each reading command sends over the network, so that it is fast from far away and in
// a large fleet. A new command has the default limits.

import { deepStrictEqual, doesNotMatch, ok } from "node:assert/strict";
import { ACTIONS, listLeaves, printsData } from "../../../cli/ctl/testing.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { runCtl } from "./ctl.ts";
import { measure, prepareFleet } from "./measured_commands.ts";
import { copyFleet } from "./stored_fleet.ts";

interface Limits {
  /** Sequential round trips after the connection is open. */
  readonly roundTrips: number;
  /** The bytes that a command may transfer for each that it prints, beyond {@linkcode FREE_BYTES}. */
  readonly bytesPerPrinted: number;
}

/** One round trip resolves the names in the arguments, and one gets the answer. */
const DEFAULT: Limits = { roundTrips: 2, bytesPerPrinted: 1 };
const FREE_BYTES = 20_000;

/** These must not fall back to the default. */
const ONE_QUESTION = [
  "cluster list",
  "machine list",
  "machine list --cluster one",
  "patch list",
  "patch list --machine worker-1",
  "source list",
  "fleet list",
  "explain",
  "doctor",
  "get machinesets",
  "get machinestatuses",
];

const FOLLOWS = { roundTrips: 3, because: "it can wait, and asks for the details at the end" };
const PLANS = { roundTrips: 3, because: "it reads in two steps what it then asks a plan for" };

/** The commands that need more than the default, each with its reason. */
const EXCEPTIONS: Readonly<Record<string, Partial<Limits> & { readonly because: string }>> = {
  "api-resources": {
    bytesPerPrinted: 5,
    because: "a definition has more than its row, also as YAML",
  },
  "cluster status one": FOLLOWS,
  "cluster status one -o json": FOLLOWS,
  "diff -f FILE": PLANS,
  "rollout status one": FOLLOWS,
  "site status": { bytesPerPrinted: 25, because: "it gets three resources for each row" },
  "template diff -f FILE": PLANS,
  "template export one": {
    roundTrips: 3,
    because: "the members tell which further resources to read",
  },
  "template status -f FILE": FOLLOWS,
};

/** These answer with the exit code 1 in this fleet. */
const REFUSING = ["doctor", "netboot dnsmasq", "source plan fleet"];

/** The reading commands that are not measured, each with its reason. */
const UNMEASURED: Readonly<Record<string, string>> = {
  "cluster window open": "it writes",
  "context list": "it reads a local file",
  "disk passphrase": "it reads local files",
  "disk recovery-key": "it writes",
  "media": "it registers a schematic, and downloads an image",
  "serviceaccount token exchange": "it creates a token",
};

/** The value of each required argument, and of an optional cluster, by its name. */
const ARGUMENTS: Readonly<Record<string, string>> = {
  cluster: "one",
  id: "metal",
  machine: "worker-1",
  name: "fleet",
  patch: "500-disk-00000000-0000-4000-8000-000000000002",
  token: "token",
  type: "machinesets",
};

/** Further forms of commands, which take other paths. */
const FORMS = [
  "cluster status one -o json",
  "events --machine worker-1",
  "explain one",
  "explain worker-1",
  "get machinesets -o json",
  "get machinestatuses",
  "get machinestatuses worker-1",
  "history --diff",
  "machine list --cluster one",
  "machine list -o json",
  "patch list --machine worker-1",
];

/** The other clusters of the large fleet. Their lists alone exceed {@linkcode FREE_BYTES}. */
const COPIES = 40;

function listReadingCommands(): string[] {
  return [...listLeaves()].flatMap(([words, command]) => {
    if (!printsData(command) || ACTIONS.includes(command.name()) || words in UNMEASURED) return [];
    const values = command.registeredArguments
      .filter((each) => each.required || each.name() === "cluster")
      .map((each) => ARGUMENTS[each.name()] ?? `<add "${each.name()}" to ARGUMENTS>`);
    const hasFile = command.options.some(({ long, mandatory }) => mandatory && long === "--file");
    return [words, ...values, ...hasFile ? ["-f FILE"] : []].join(" ");
  });
}

Deno.test("reading commands keep their limits of connections, round trips and bytes", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { fixture, files } = await prepareFleet(cleanup);
  const lines = [...listReadingCommands(), ...FORMS];
  deepStrictEqual(
    [...ONE_QUESTION, ...Object.keys(EXCEPTIONS)].filter((each) => !lines.includes(each)),
    [],
  );
  const faults: string[] = [];
  const needless = new Set(Object.keys(EXCEPTIONS));
  for (const copies of [0, COPIES]) {
    const server = await copyFleet(fixture, copies);
    for (const line of lines) {
      // The first run loads the command's modules, which would pass for a wait for the server.
      if (copies === 0) await measure(server, line, files);
      const { traffic, output, outcome } = await measure(server, line, files);
      const keeps = ({ roundTrips, bytesPerPrinted }: Limits): boolean =>
        traffic.connections <= 1 && traffic.rounds.length <= roundTrips &&
        traffic.bytes <= FREE_BYTES + bytesPerPrinted * output.length;
      const usual = ONE_QUESTION.includes(line) ? { ...DEFAULT, roundTrips: 1 } : DEFAULT;
      if (!keeps(usual)) needless.delete(line);
      if (outcome !== (REFUSING.includes(line) ? "failed" : "succeeded")) {
        faults.push(`"${line}" has ${outcome}: ${output.slice(-300)}`);
      } else if (!keeps({ ...usual, ...EXCEPTIONS[line] })) {
        faults.push(
          `"${line}" prints ${output.length} bytes among ${
            copies + 1
          } clusters, and needs ${traffic}`,
        );
      }
    }
  }
  ok(faults.length === 0, faults.join("\n"));
  deepStrictEqual([...needless], [], "These exceptions are no longer needed");
});

Deno.test("a command that waits after its write keeps its connection", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const { services } = await fixture.site.user.client.connect();
  let connections = 0;
  const meter = (channel: Channel): Channel => (connections++, channel);
  const server = { services, clock: fixture.world.clock, step: () => fixture.site.step(), meter };
  const { outcome, output } = await runCtl(server, [
    "rollout",
    "pause",
    "one",
    "--reason",
    "a",
    "--wait",
  ], 60_000);
  deepStrictEqual({ outcome, connections }, { outcome: "succeeded", connections: 1 }, output);
});

async function measureDryRun({ site, world }: Fixture, line: string) {
  const { services } = await site.user.client.connect();
  const server = { services, clock: world.clock, step: () => site.step() };
  // The first run loads the command's modules.
  await measure(server, `${line} --dry-run`, {});
  const result = await measure(server, `${line} --dry-run`, {});
  deepStrictEqual(result.outcome, "succeeded", result.output);
  return result;
}

Deno.test("a rolling reboot needs no round trip for each machine", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { traffic } = await measureDryRun(fixture, "cluster reboot one");
  // The cluster, its members, their names, the plan of each, and the plan of all.
  ok(traffic.rounds.length <= 5, String(traffic));
});

Deno.test("a node label for a cluster needs no status of a machine", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const { traffic } = await measureDryRun(fixture, "cluster set one --node-label rack=a");
  ok(traffic.rounds.length <= 4, String(traffic));
  doesNotMatch(String(traffic), /MachineStatuses/);
});
