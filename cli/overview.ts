// SPDX-License-Identifier: AGPL-3.0-or-later

/** What `batuta --help` lists, so that it loads no subcommand. @module */

/** The line of each subcommand, by heading and name. A test compares it with the subcommand. */
export const OVERVIEW = {
  "Clusters on Talos Linux": {
    check: [
      "[options]",
      "report on any Talos cluster, or on a change to it; needs no server, and writes nothing",
    ],
    apply: [
      "[options]",
      "roll rendered machine configurations out to any Talos cluster; needs no server",
    ],
    ctl: ["[options]", "manage clusters and machines through a running server"],
    config: [
      "",
      "generate, patch, convert, validate and compare Talos machine configurations, without a server",
    ],
    schema: ["<kind>", "print a JSON Schema, for completion and checks in an editor"],
    lab: ["[options]", "run a server with emulated machines and a one-machine cluster"],
  },
  "Set up and run the server": {
    init: ["[options]", "write the configuration and keys of a new server"],
    serve: ["[options]", "run the server"],
    configure: [
      "[options] <pair...>",
      "set keys in the server's configuration file, and keep its comments",
    ],
    key: ["", "rotate the state encryption key, and create Admin links and provider keys"],
    state: ["", "back up and restore the server's state"],
    backup: ["", "decrypt etcd backup files without a server"],
    bundle: ["", "create and import offline bundles for air-gapped sites"],
    dictionary: [
      "[options]",
      "install the zstd dictionary that omnictl and providers use to compress large config patches",
    ],
  },
  "Linux hosts, with Soul Stack": {
    soulctl: ["", "manage a Soul Stack server (Keeper), or apply a service or destiny without one"],
    keeper: ["", "run and set up the Keeper, the Soul Stack server"],
    soul: ["", "run and set up the Soul Stack agent on this host"],
    "soul-lint": ["[options] [paths...]", "check services and destinies of Soul Stack, offline"],
  },
  "This program": {
    version: ["[options]", "print the version"],
  },
} as const satisfies Record<string, Record<string, readonly [usage: string, description: string]>>;

type Headings = typeof OVERVIEW;

export type SubcommandName = { [H in keyof Headings]: keyof Headings[H] }[keyof Headings];
