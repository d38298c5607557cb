// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openFolder } from "../testing.ts";
import type { ResultEvent, RoleEvent, StartEvent } from "./events.ts";
import { PendingHandlers } from "./pending_handlers.ts";

const START: StartEvent = {
  kind: "start",
  name: "a",
  use: {
    kind: "task",
    action: "copy",
    delegate: null,
    runsOnce: false,
    throttle: 0,
    isUnprivileged: false,
  },
  params: [],
  notify: ["restart"],
  isHandler: false,
  group: 0,
};
const CHANGED: ResultEvent = {
  kind: "result",
  name: "a",
  place: "",
  status: "ok",
  isChanged: true,
  isHandler: false,
  isReadOnly: false,
  warnings: [],
};
const END: RoleEvent = { kind: "end" };

function handler(status: ResultEvent["status"]): RoleEvent[] {
  return [{ kind: "handler", names: ["restart"] }, { ...START, isHandler: true, notify: [] }, {
    ...CHANGED,
    isHandler: true,
    status,
  }];
}

async function record(file: string, vars: object, events: readonly RoleEvent[]): Promise<void> {
  const handlers = new PendingHandlers(file, vars);
  for (const event of events) handlers.record(event);
  await handlers.save();
}

const CASES: Readonly<Record<string, readonly [RoleEvent[], pending: string[]]>> = {
  "stopped in the task": [[START], ["restart"]],
  "unchanged": [[START, { ...CHANGED, isChanged: false }], []],
  "handled": [[START, CHANGED, ...handler("ok"), END], []],
  "stopped between two listeners": [[START, CHANGED, ...handler("ok")], ["restart"]],
  "a listener failed": [[START, CHANGED, ...handler("failed"), ...handler("ok"), END], ["restart"]],
  "notified again": [[START, CHANGED, ...handler("ok"), START, CHANGED, END], ["restart"]],
};

Deno.test("a notification is pending until all its handlers have succeeded", async () => {
  using folder = openFolder();
  for (const [name, [events, pending]] of Object.entries(CASES)) {
    await record(folder.at(name), {}, events);
    deepStrictEqual(new PendingHandlers(folder.at(name), {}).due, pending, name);
  }
});

Deno.test("a run with other variables runs a pending handler once, and leaves it to the first ones", async () => {
  using folder = openFolder();
  const [file, shop, blog] = [folder.at("web"), { site: "shop", port: 1 }, { site: "blog" }];
  const due = () => [shop, blog].map((vars) => new PendingHandlers(file, vars).due.join());
  await record(file, shop, [START, CHANGED]);
  deepStrictEqual(due(), ["restart", "restart"]);
  await record(file, blog, [...handler("ok"), END]);
  deepStrictEqual(due(), ["restart", ""]);
  await record(file, { port: 1, site: "shop" }, [...handler("ok"), END]);
  deepStrictEqual(due(), ["", ""]);
});
