// SPDX-License-Identifier: AGPL-3.0-or-later

/** A test installation: two Keepers, three online hosts, one offline host and `soulctl`. @module */

import { writeCredentials } from "../../cli/soulctl/credentials.ts";
import { addHost, enrol, until } from "./agents.ts";
import type { Stack } from "./harness.ts";
import { type Ask, byRest, type Reply, soulctlIn } from "./operator.ts";

export const TIMINGS = { timings: { look: "200ms" } };

export type Site = Awaited<ReturnType<typeof startKeeperPair>>;

/** The hosts `a.test` to `d.test` have the coven `web`. `a.test` also has `dev`; `d.test` is offline. */
export async function startKeeperPair(stack: Stack) {
  const [first, second] = [
    await stack.startKeeper("a", TIMINGS),
    await stack.startKeeper("b", TIMINGS),
  ];
  await addHost(stack, first.fleet, "a.test", ["web", "dev"]);
  await addHost(stack, first.fleet, "b.test", ["web"]);
  await addHost(stack, first.fleet, "c.test", ["web"]);
  await enrol(stack, first.fleet, "d.test", ["web"]);
  const [admin, config] = [byRest(first.url, stack.token), `${stack.folder}/credentials.yaml`];
  writeCredentials(config, { keeper_url: first.url, archon_jwt: stack.token });
  return {
    ...stack,
    first,
    second,
    admin,
    /** `last` is one more argument, which may contain spaces. */
    soulctl: (words: string, code = 0, ...last: string[]) =>
      soulctlIn(config, [...words.split(" "), ...last], code),
    /** Creates an operator and a role, both with this name. */
    async operator(name: string, ...permissions: string[]): Promise<Ask> {
      await admin("role.create", { name, permissions });
      return byRest(first.url, (await admin("operator.create", { aid: name, roles: [name] })).jwt);
    },
    /** Waits for the end of a voyage, and returns its status and those of its targets. */
    async outcome({ voyage_id }: Reply): Promise<string> {
      await until(
        "the voyage has ended",
        async () =>
          (await stack
            .sql`select from voyages where voyage_id = ${voyage_id} and finished_at is not null`)
            .count,
      );
      const [{ status }, { targets }] = [
        await admin("voyage.get", { voyage_id }),
        await admin("voyage.targets", { voyage_id }),
      ];
      return `${status}: ${targets.map((target: Reply) => target.status).join(" ")}`;
    },
  };
}
