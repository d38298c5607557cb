// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates a Soul Stack service from the constructs of the language. Each part of it writes the
 * configuration of some daemons, and makes them load it.
 *
 * @module
 */

import { join } from "node:path/posix";
import { StaticFile } from "../../../soulstack/destiny/source/static_files.ts";
import { MAIN, MANIFEST, type Sources } from "../../../soulstack/destiny/testing.ts";
import type { Chance } from "../chance.ts";

type Task = Readonly<Record<string, unknown>>;

export interface Part {
  readonly name: string;
  readonly daemons: readonly string[];
  /** How the tasks are repeated for each daemon. With `input`, a run names one daemon. */
  readonly repeat: "copies" | "destiny" | "loop" | "changed items" | "input";
  /** How a daemon gets its configuration. A chain builds it first, in a handler of its own. */
  readonly load:
    | "restart"
    | "stop and start"
    | "chain"
    | "stop first"
    | "version test"
    | "role"
    | "role with conditions";
  /** Whether a health check follows the load. */
  readonly hasCheck?: boolean;
  /** Blocks with `always` around the load, the innermost first. */
  readonly guards: readonly ("pause" | "drain")[];
  readonly serial: number | "50%" | undefined;
  /** Whether `serial` covers the writing too, or only the handler. */
  readonly isAllSerial: boolean;
  /** A further handler, which copies the configurations to a registry. */
  readonly publish: "run_once" | "delegated" | "delegated once" | undefined;
  readonly nesting: "none" | "block" | "include";
  /** Ends the names of the tasks. Without it they have none. */
  readonly label: string | undefined;
}

const ROLE = "daemon";
/** The hosts simulate the role, so its only file has no tasks. */
const ROLE_FILE = new StaticFile(2, false, () => new TextEncoder().encode("[]"));

const SID = "${ soulprint.self.sid }";

/** The tag of the handlers that load a configuration. The name of a part is a tag too. */
export const LOAD_TAG = "load";

export function randomPart(chance: Chance, name: string): Part {
  const repeat = chance.pick(["copies", "destiny", "loop", "changed items"]);
  const guards = chance.pick([[], [], ["pause"], ["drain"], ["pause", "drain"]]);
  const load = chance.pick([
    "restart",
    "restart",
    "stop and start",
    "chain",
    "stop first",
    "role",
    "role with conditions",
  ]);
  const isWhole = load === "stop first" || load.startsWith("role");
  return {
    name,
    daemons: Array.from({ length: 1 + chance.below(3) }, (_, index) => `${name}_${index}`),
    repeat: isWhole && repeat === "changed items" ? "loop" : repeat,
    load,
    // A destiny cannot select hosts.
    guards: guards.filter((each) => repeat !== "destiny" || each !== "drain"),
    serial: chance.pick([undefined, undefined, 1, 1, 2, "50%"]),
    isAllSerial: chance.happens(0.5) || repeat === "destiny" || isWhole,
    publish: chance.pick([undefined, undefined, "run_once", "delegated", "delegated once"]),
    nesting: chance.pick(["none", "block", "include"]),
    label: chance.pick(["", ` ${name}`, ` ${name}`, undefined]),
  };
}

function command({ label }: Part, cmd: string, args: string[], keys: Task = {}): Task {
  const name = label === undefined ? undefined : cmd + label;
  return { name, module: "core.exec.run", params: { cmd, args }, ...keys };
}

function probe(cmd: "read" | "check", daemon: string, keys: Task = {}): Task {
  return { module: "core.exec.run", params: { cmd, args: [daemon], read_only: true }, ...keys };
}

/** Puts keys on a single task itself, and on a block around several. */
function withKeys(tasks: Task[], keys: Task): Task[] {
  return [{ ...tasks.length === 1 ? tasks[0] : { block: tasks }, ...keys }];
}

function guarded(part: Part, subject: string, tasks: Task[]): Task[] {
  return part.guards.reduce((inner, guard) => {
    const step = (verb: string) =>
      command(part, verb, [subject, SID], guard === "drain" ? { delegate_to: "lb" } : {});
    const always = [step(guard === "drain" ? "enable" : "resume")];
    return [{ block: [step(guard), ...inner], always }];
  }, tasks);
}

function versionOf(daemon: string): string {
  return `\${ input.versions[${daemon}][soulprint.self.sid] }`;
}

/** Returns the tasks for one daemon, or with `loop` for all. */
function update(
  part: Part,
  daemon: string,
  content: string,
  register: string,
  loop?: Task,
): Task[] {
  const params = { path: `/${daemon}`, content };
  const write = { module: "core.file.present", register, loop, params };
  const items = part.repeat === "changed items"
    ? { ...loop, index_as: "at", when: `register.${register}[at].changed` }
    : loop;
  const step = (verb: string, keys?: Task) =>
    command(part, verb, [daemon], { loop: items, ...keys });
  const guard = (...tasks: Task[]) => guarded(part, loop ? part.name : daemon, tasks);
  const checks = part.hasCheck ? [probe("check", daemon, { loop })] : [];
  const serial = part.isAllSerial ? undefined : part.serial;
  const handler = (source: string, ...tasks: Task[]) => [
    ...withKeys(guard(...tasks, ...serial ? checks : []), {
      onchanges: [source],
      serial,
      tags: [LOAD_TAG],
    }),
    ...serial ? [] : checks,
  ];
  switch (part.load) {
    case "restart":
      return [write, ...handler(register, step("restart"))];
    case "stop and start":
      return [write, ...handler(register, step("stop"), step("start"))];
    case "chain":
      return [
        write,
        step("build", { onchanges: [register], register: `${register}_built` }),
        ...handler(`${register}_built`, step("deploy")),
      ];
    case "stop first":
      return guard(step("stop"), write, step("start"), ...checks);
    case "role":
    case "role with conditions": {
      const vars = { daemon, version: content, hasConditions: part.load !== "role" };
      const role = { module: "core.ansible.role", register, loop, params: { name: ROLE, vars } };
      return [...guard(role), ...checks];
    }
    case "version test":
      return [probe("read", daemon, { register: `${register}_old` }), {
        when: `register.${register}_old.stdout != ${content.slice("${".length, -1)}`,
        block: guard(step("stop"), write, step("start")),
      }, ...checks];
  }
}

function updatesOf(part: Part): Task[] {
  const { name, daemons, repeat } = part;
  if (repeat === "copies") {
    return daemons.flatMap((each) => update(part, each, versionOf(`'${each}'`), each));
  }
  if (repeat === "input") {
    const object = `input.objects.${name}`;
    return update(part, `\${ ${object} }`, versionOf(object), name);
  }
  if (repeat !== "destiny") {
    return update(part, "${ item }", versionOf("item"), name, { items: daemons });
  }
  return daemons.map((daemon) => ({
    apply: { destiny: name, input: { daemon, version: versionOf(`'${daemon}'`) } },
    register: part.publish && daemon,
  }));
}

function tasksOf(part: Part): Task[] {
  const { name, daemons, repeat, serial, publish } = part;
  const tasks = serial && part.isAllSerial
    ? withKeys(updatesOf(part), { serial })
    : updatesOf(part);
  if (publish === undefined) return tasks;
  return [
    ...tasks,
    command(part, "publish", publish === "delegated" ? [name, SID] : [name], {
      onchanges: repeat === "copies" || repeat === "destiny" ? daemons : [name],
      ...publish !== "delegated" && { run_once: true },
      ...publish !== "run_once" && { delegate_to: "lb" },
    }),
  ];
}

/** A rollback shares no task with the update: it restores each file and restarts its daemon. */
function rollbackOf({ name, daemons, repeat, serial }: Part): Task {
  const objects = repeat === "input" ? [`input.objects.${name}`] : daemons.map((e) => `'${e}'`);
  const block = objects.flatMap((object) => [
    { module: "core.file.present", params: { path: `/\${${object}}`, content: versionOf(object) } },
    { module: "core.exec.run", params: { cmd: "restart", args: [`\${${object}}`] } },
  ]);
  return { name: `Roll back ${name}`, on: ["member"], serial, block };
}

/** Returns the source files. */
export function filesOf(parts: readonly Part[]): Sources {
  const documents: Record<string, unknown> = {};
  const destinies = parts.filter(({ repeat }) => repeat === "destiny");
  for (const part of destinies) {
    const [{ name }, text] = [part, { type: "string" }];
    const input = { daemon: text, version: text };
    documents[`${name}/destiny.yml`] = { name, input };
    documents[`${name}/tasks/main.yml`] = update(
      part,
      "${ input.daemon }",
      "${ input.version }",
      "file",
    );
  }
  const tasks = parts.flatMap((part) => {
    const [own, on, tags] = [tasksOf(part), ["member"], [part.name]];
    if (part.nesting === "none") {
      return own.map((task) => ({ ...task, on, tags: [task.tags ?? [], tags].flat() }));
    }
    if (part.nesting === "block") return { on, tags, block: own };
    documents[`scenario/go/${part.name}.yml`] = own;
    return { on, tags, block: [{ include: `${part.name}.yml` }] };
  });
  const map = { type: "object", properties: {}, additional_properties: true };
  const input = { versions: map, objects: map };
  documents[MAIN] = { name: "go", input, tasks };
  documents["scenario/rollback/main.yml"] = {
    name: "rollback",
    input,
    tasks: parts.map(rollbackOf),
  };
  const refs = destinies.map(({ name }) => `{name: ${name}, ref: v1}`);
  const roles = [".", ...destinies.map(({ name }) => name)].map((folder) => [
    join(folder, "roles", ROLE, "tasks/main.yml"),
    ROLE_FILE,
  ]);
  return {
    ...Object.fromEntries(roles),
    "service.yml": `${MANIFEST}destiny: [${refs}]`,
    ...Object.fromEntries(
      Object.entries(documents).map(([path, each]) => [path, JSON.stringify(each)]),
    ),
  };
}
