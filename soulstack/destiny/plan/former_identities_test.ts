// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { part, play, scenario, type Sources } from "../testing.ts";
import { idOf, type JournalEntry } from "./journal_entry.ts";

const DB = "vars: {db: 'vault:a/shop'}";
const WRITE =
  `{module: core.file.present, register: conf, ${DB}, params: {path: /shop, content: '\${ vars.db.password }'}}`;
const restart = (keys: string, argument: string) =>
  `{name: restart, module: core.exec.run, ${DB}, params: {cmd: restart, args: ['${argument}']}, ${keys}}`;

/** In each service, 0.7.0 has masked the word `shop`, or the password, in what the restart acts on. */
const SERVICES: Readonly<Record<string, Sources>> = {
  word: scenario([WRITE, restart("onchanges: [conf]", "shop")]),
  secret: scenario([WRITE, restart("onchanges: [conf]", "${ vars.db.password }")]),
  loop: scenario([WRITE, restart("onchanges: [conf], loop: {items: [shop]}", "${ item }")]),
  serial: scenario([WRITE, `{serial: 1, block: [${restart("", "shop")}]}`]),
  destiny: {
    ...scenario([
      "apply: {destiny: part, input: {site: shop}}",
      "apply: {destiny: part, input: {site: blog}}",
    ]),
    ...part([
      WRITE.replace("path: /shop", "path: '/${ input.site }'"),
      restart("onchanges: [conf]", "${ input.site }"),
    ], "input: {site: {type: string}}"),
  },
};
const vault = { "a/shop": { user: "shop", password: "Xk29" } };

/** What 0.7.0 has stored after the restart failed. */
const STORED: Readonly<Record<string, JournalEntry[]>> = {
  "word": [{
    "kind": "onchanges",
    "scenario": "go",
    "within": "",
    "name": "restart",
    "onchanges": "conf",
    "task": "7ba32daadf 58fd52ccac d27a85883a d8207d818e c0ac536c02 53a895b82a",
    "size": 1,
    "subjects": [{
      "text": "restart REDACTED",
      "hash": "55e2dae7fd",
      "written": "afa3360de1",
      "isPartial": true,
    }],
    "triggers": ["14e3dc6050"],
    "status": "failed",
  }],
  "secret": [{
    "kind": "onchanges",
    "scenario": "go",
    "within": "",
    "name": "restart",
    "onchanges": "conf",
    "task": "3ea11542f1 58fd52ccac d27a85883a d8207d818e 0f30579e26 663b9171bc",
    "size": 1,
    "subjects": [{
      "text": "restart REDACTED",
      "hash": "55e2dae7fd",
      "written": "f8636e7129",
      "isPartial": true,
    }],
    "triggers": ["14e3dc6050"],
    "status": "failed",
  }],
  "loop": [{
    "kind": "onchanges",
    "scenario": "go",
    "within": "",
    "name": "restart",
    "onchanges": "conf",
    "task": "4e6812cca1 58fd52ccac d27a85883a d8207d818e 4b153de634 e5ff8e4c63",
    "size": 1,
    "subjects": [{
      "text": "restart REDACTED",
      "hash": "55e2dae7fd",
      "written": "94eab7340e",
      "isPartial": true,
    }],
    "triggers": ["14e3dc6050"],
    "targets": ["ab17a86766 e4121f3684"],
    "status": "failed",
    "items": ["ab17a86766 e4121f3684"],
  }],
  "serial": [{
    "kind": "serial",
    "scenario": "go",
    "within": "",
    "name": "block",
    "onchanges": "",
    "task": "9b35f9ecac 58fd52ccac 8ddb4620dc c0ac536c02 53a895b82a",
    "size": 1,
    "subjects": [{
      "text": "restart REDACTED",
      "hash": "55e2dae7fd",
      "written": "afa3360de1",
      "isPartial": true,
    }],
    "status": "failed",
  }],
  "destiny": [{
    "kind": "onchanges",
    "scenario": "go",
    "within": "part: apply",
    "name": "restart",
    "onchanges": "conf",
    "task": "a3f38ca22b 58fd52ccac d27a85883a d8207d818e 2c9870240a 4523341187",
    "input": "13646ee3b2 2af03fe64f",
    "size": 1,
    "subjects": [{
      "text": "restart REDACTED",
      "hash": "55e2dae7fd",
      "written": "93ad53f5f6",
      "isPartial": true,
    }],
    "triggers": ["14e3dc6050"],
    "status": "failed",
  }],
};

for (const [name, files] of Object.entries(SERVICES)) {
  Deno.test(`a masked journal entry of 0.7.0 is finished by its task: ${name}`, () => {
    const entries = STORED[name] ?? [];
    const options = { vault, journal: new Map([["a", entries]]) };
    const { reports, journal, end } = play(files, options);
    const restarts = reports.filter(({ name, status }) =>
      name.startsWith("restart") && status === "ok"
    );
    deepStrictEqual([restarts.length, journal.get("a"), end.kind], [1, [], "commit"]);
    // A dry run names the entry by the ID with which an operator can close it.
    match(
      JSON.stringify(play(files, { ...options, isDry: true }).reports),
      new RegExp(entries.map(idOf).join("|")),
    );
  });
}
