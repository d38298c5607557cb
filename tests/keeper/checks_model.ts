// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A service with nested secrets, and a model of what its hosts must have. The model keeps the input
 * as flat values, so it shares no logic with the Keeper's merge.
 *
 * @module
 */

import { serviceFiles } from "./agents.ts";

export const SIDS = ["a.test", "b.test"];

export interface Settings {
  readonly port: number;
  readonly host: string;
  readonly word: string;
  /** The secret of each user. */
  readonly users: Readonly<Record<string, string>>;
}

/** All that decides the content of a host's files. */
export interface Desired extends Settings {
  readonly release: number;
  readonly license: string;
}

const TEXT = { type: "string" };
const SECRET = { type: "string", secret: true };

export const DEFAULTS: Settings = { port: 80, host: "db", word: "", users: {} };

/** The files are world-readable, and lose their secrets, so that a diff can show one. */
export function filesOf(folder: string, name: string, release: number): Record<string, string> {
  const write = (suffix: string, content: string) => ({
    name: suffix,
    module: "core.file.present",
    params: {
      path: `${folder}/${name}.\${ soulprint.self.sid }.${suffix}`,
      mode: "0644",
      content: `${content}\n`,
    },
  });
  const converge = {
    create: true,
    input: {
      port: { type: "integer", default: DEFAULTS.port },
      db: {
        type: "object",
        required: true,
        properties: { host: TEXT, word: { ...SECRET, default: "" } },
      },
      users: {
        type: "array",
        default: [],
        items: { type: "object", properties: { name: TEXT, word: { ...SECRET, default: "" } } },
      },
    },
    state_changes: [{ set: "db", value: { host: "${ input.db.host }" } }],
    tasks: [
      write("conf", `release ${release}, port \${ input.port }, host \${ input.db.host }`),
      write("word", "word ${ input.db.word }"),
      write("users", "users ${ input.users.map(user, user.name + '=' + user.word).join(' ') }"),
      write("license", release % 2 ? "none" : `\${ vault('secret/services/${name}#license') }`),
      {
        name: "health",
        module: "core.exec.run",
        changed_when: false,
        failed_when: "register.self.exit_code != 0",
        params: { cmd: "test", args: ["!", "-e", `${folder}/broken`], read_only: true },
      },
    ],
  };
  return serviceFiles({ converge }, { name });
}

/** Returns the content of each file of a host, by the name of its task. */
export function contentOf(desired: Desired): Record<string, string> {
  const { release, port, host, word, users, license } = desired;
  return {
    conf: `release ${release}, port ${port}, host ${host}\n`,
    word: `word ${word}\n`,
    users: `users ${Object.entries(users).map((pair) => pair.join("=")).join(" ")}\n`,
    license: `${release % 2 ? "none" : license}\n`,
  };
}

/** Draws the input of a run, and returns it with the settings that it must lead to. */
export function drawChange(
  below: (count: number) => number,
  now: Settings,
): { input: object; settings: Settings } {
  const number = 1000 + below(9000);
  const [secret, names] = [`MARKED-${number}`, Object.keys(now.users)];
  const listed = (some: string[]) => some.map((name) => ({ name }));
  const changes: [object, Partial<Settings>][] = [
    [{}, {}],
    [{ port: number }, { port: number }],
    [{ port: null }, { port: DEFAULTS.port }],
    [{ db: { host: `db${number}` } }, { host: `db${number}` }],
    [{ db: { word: secret } }, { word: secret }],
    [{ db: { word: null } }, { word: "" }],
    [
      { users: [...listed(names), { name: `user${number}`, word: secret }] },
      { users: { ...now.users, [`user${number}`]: secret } },
    ],
    [
      { users: listed(names.slice(1)) },
      { users: Object.fromEntries(Object.entries(now.users).slice(1)) },
    ],
  ];
  const [input = {}, changed] = changes[below(changes.length)] ?? [];
  return { input, settings: { ...now, ...changed } };
}
