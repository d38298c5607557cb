// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the code that the web UI is built from, for the build cache and for
 * `deno task check:imports`.
 *
 * @module
 */

/** The folders and files that `ui/` may import. */
export const UI_IMPORTS: readonly string[] = [
  "lib/base/",
  "lib/lang/",
  "lib/cosi/resource.ts",
  "lib/cosi/typed.ts",
  "lib/cosi/lookup.ts",
  "lib/cosi/state/",
  "lib/rpc/grpc/status.ts",
  "access/signature/new_key.ts",
  "access/policy/policy.ts",
  "access/policy/members.ts",
  "access/policy/named_rules.ts",
  "resources/",
  "proto/gen/",
  "talos/config/",
];

/** The build's inputs. They cover whole packages, because an import has imports of its own. */
export const UI_SOURCES: readonly string[] = [
  "ui",
  "docs",
  ...new Set(UI_IMPORTS.map((path) => path.slice(0, path.indexOf("/")))),
  ...[
    "deno.json",
    "deno.lock",
    "scripts/build_ui.ts",
    "scripts/manual_pages.ts",
    "scripts/manual_site.ts",
  ],
];
