// SPDX-License-Identifier: AGPL-3.0-or-later

/** Subcommands for operators, roles and the audit log. @module */

import { collect } from "../repeated_option.ts";
import { LIMIT, needed, NEWEST, option, REASON, several, type Verb } from "./verb.ts";

const PERMISSION = needed("--permission <text>", 'such as "incarnation.* on coven=dev"; repeatable')
  .argParser(collect);

export const ACCESS_VERBS: readonly Verb[] = [
  {
    usage: "archon whoami",
    about: "show who you are and what you may do",
    ask: "GET /me/permissions",
  },
  {
    usage: "operator create <aid>",
    about: "make an operator and show their token",
    options: [
      several("--role <names>", "their roles"),
      option("--display-name <text>", "for people"),
    ],
    rename: { role: "roles" },
    ask: "POST /operators",
  },
  {
    usage: "operator list",
    about: "list operators",
    options: [LIMIT],
    ask: "GET /operators",
    columns: "aid display_name revoked_at roles",
  },
  { usage: "operator get <aid>", about: "show an operator", ask: "GET /operators/{aid}" },
  {
    usage: "operator issue-token <aid>",
    about: "issue another token",
    ask: "POST /operators/{aid}/issue-token",
  },
  {
    usage: "operator revoke <aid>",
    about: "refuse all their tokens, for good",
    options: [REASON],
    ask: "POST /operators/{aid}/revoke",
  },
  {
    usage: "role create <name>",
    about: "make a role",
    options: [PERMISSION, option("--description <text>", "for people")],
    rename: { permission: "permissions" },
    ask: "POST /roles",
  },
  {
    usage: "role list",
    about: "list roles",
    options: [LIMIT],
    ask: "GET /roles",
    columns: "name operators permissions",
  },
  {
    usage: "role update <name>",
    about: "replace its permissions",
    options: [PERMISSION],
    rename: { permission: "permissions" },
    ask: "PATCH /roles/{name}/permissions",
  },
  { usage: "role delete <name>", about: "delete a role", ask: "DELETE /roles/{name}" },
  {
    usage: "role grant <name> <aid>",
    about: "give it to an operator",
    ask: "POST /roles/{name}/operators",
  },
  {
    usage: "role revoke <name> <aid>",
    about: "take it from an operator",
    ask: "DELETE /roles/{name}/operators/{aid}",
  },
  {
    usage: "role rights",
    about: "list the rights that there are",
    ask: "GET /permissions",
    columns: "name takes_scope",
  },
  {
    usage: "audit list",
    about: "list who changed what",
    options: [
      option("--type <event>", "such as incarnation.unlocked"),
      option("--source <source>", "such as api or mcp"),
      option("--archon <aid>", "of this operator"),
      option("--run <apply-id>", "of this run"),
      option("--after <time>", "such as 2026-01-31T12:00:00Z"),
      option("--before <time>", "likewise"),
      NEWEST,
    ],
    rename: {
      archon: "archon_aid",
      run: "correlation_id",
      after: "started_after",
      before: "started_before",
    },
    ask: "GET /audit",
    columns: "created_at type archon_aid source payload",
  },
];
