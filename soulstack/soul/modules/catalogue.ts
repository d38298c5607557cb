// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Maps module names to their implementations. Each is loaded on first use, to keep the agent's
 * startup fast.
 *
 * @module
 */

import type { Host } from "../host/host.ts";
import type { Module, Plan } from "../host/plan.ts";

type NameOf<State> = State extends `core.${infer Name}.${string}` ? Name : never;

const MODULES: { readonly [Name in NameOf<keyof Module<string>>]: () => Promise<Module<Name>> } = {
  agent: async () => (await import("./restart.ts")).restartModule,
  ansible: async () => (await import("./ansible.ts")).ansibleModule,
  archive: async () => (await import("./archive.ts")).archiveModule,
  block: async () => (await import("./line.ts")).lineModule,
  cmd: async () => (await import("./command.ts")).commandModule,
  cron: async () => (await import("./cron.ts")).cronModule,
  directory: async () => (await import("./directory.ts")).directoryModule,
  exec: async () => (await import("./command.ts")).commandModule,
  file: async () => (await import("./file.ts")).fileModule,
  firewall: async () => (await import("./firewall.ts")).firewallModule,
  git: async () => (await import("./git.ts")).gitModule,
  group: async () => (await import("./account.ts")).accountModule,
  host: async () => (await import("./restart.ts")).restartModule,
  http: async () => (await import("./http.ts")).httpModule,
  line: async () => (await import("./line.ts")).lineModule,
  mount: async () => (await import("./mount.ts")).mountModule,
  noop: () => Promise.resolve({ "core.noop.run": () => ({ steps: [], result: {} }) }),
  pkg: async () => (await import("./pkg.ts")).pkgModule,
  repo: async () => (await import("./repo.ts")).repoModule,
  service: async () => (await import("./service.ts")).serviceModule,
  sysctl: async () => (await import("./sysctl.ts")).sysctlModule,
  url: async () => (await import("./url.ts")).urlModule,
  user: async () => (await import("./account.ts")).accountModule,
};

/** Plans one module state. The parameters must already be validated against its description. */
export type Planner = (params: unknown, host: Host) => Plan | Promise<Plan>;

/** Returns the implementation of a module state, or `undefined` if it does not run on hosts. */
export async function findPlanner(state: string): Promise<Planner | undefined> {
  const load = new Map(Object.entries(MODULES)).get(state.split(".")[1] ?? "");
  return (await load?.() as Readonly<Record<string, Planner>> | undefined)?.[state];
}
