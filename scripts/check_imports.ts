// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that packages import each other only as the architecture page allows.
 *
 * A module may import from its own folder, and from the folders in its row of {@linkcode RULES}.
 * Some imports are allowed only as type-only or dynamic imports. Tests beside the code may also use
 * {@linkcode TEST_ADDITIONS}. `check_layers.ts` checks the imports inside a folder.
 *
 * @module
 */

import { UI_IMPORTS } from "../server/ui/sources.ts";
import { findCycles, findLayerViolations } from "./check_layers.ts";
import { type Edge, readEdges } from "./module_graph.ts";
import {
  type Finding,
  isGenerated,
  isModule,
  isTest,
  listFiles,
  packageOf,
  reportFindings,
  ROOT,
} from "./tree.ts";
import { findPreactLeaks } from "./check_preact.ts";
import { findReasonTests } from "./check_reasons.ts";
import { findHoldEvaluations } from "./check_holds.ts";
import { findRolloutBypasses } from "./check_rollout.ts";

/** What a folder may import besides itself: path prefixes, or exact files. */
interface Rule {
  readonly any: readonly string[];
  readonly type?: readonly string[];
  readonly dynamic?: readonly string[];
}

/** All source folders, for rows that may import everything. */
const ALL = [
  "lib/base/",
  "proto/gen/",
  "lib/lang/",
  "lib/rpc/",
  "lib/cosi/",
  "resources/",
  "access/",
  "controllers/",
  "link/",
  "talos/",
  "adapters/backups/",
  "balancer/",
  "adapters/git/",
  "adapters/registry/",
  "adapters/kubernetes/",
  "server/",
  "lab/",
  "soulstack/",
  "cli/",
  "main.ts",
];

const ADAPTERS = [
  "link/",
  "talos/",
  "adapters/backups/",
  "balancer/",
  "adapters/kubernetes/",
  "adapters/git/",
  "adapters/registry/",
];
const ADAPTER_RULE: Rule = { any: ["lib/base/", "lib/lang/", "proto/gen/", "lib/rpc/"] };

const CLI_RULE: Rule = {
  // The lab imports its example cluster from docs/examples/ as text.
  any: [
    "lib/base/",
    "lib/lang/",
    "lib/rpc/",
    "lib/cosi/resource.ts",
    "lib/cosi/typed.ts",
    "lib/cosi/state/",
    "lib/cosi/remote/",
    "resources/",
    "proto/gen/",
    "access/signature/",
    "access/policy/",
    "access/sign_in/ca_fingerprint.ts",
    "access/sign_in/email.ts",
    "access/sign_in/host_link.ts",
    "docs/examples/",
    "adapters/registry/",
    "soulstack/destiny/",
    "soulstack/hosts/",
    "soulstack/ssh/",
  ],
  // Loaded on demand: the configuration is validated before the server is loaded, and some
  // commands work on machine configurations or a stopped state store without a server.
  dynamic: [
    "server/services/bundles/",
    "server/config/",
    "server/migrations/pending.ts",
    "server/restore/",
    "server/serve.ts",
    "server/ui/",
    "lab/",
    "talos/config/",
    "adapters/backups/",
    "lib/cosi/store/backup/",
    "lib/cosi/store/real_path.ts",
    "lib/cosi/store/rotate_key.ts",
    "soulstack/soul/",
    "soulstack/keeper/",
  ],
};

const SERVE_RULE: Rule = { ...CLI_RULE, any: [...CLI_RULE.any, "server/config/"] };

/** The import table; the first matching row counts. */
const RULES: readonly (readonly [from: string, rule: Rule])[] = [
  ["lib/base/", { any: [] }],
  ["proto/gen/", { any: [] }],
  ["client/", { any: [] }],
  ["lib/lang/", { any: ["lib/base/"] }],
  ["lib/rpc/", { any: ["lib/base/", "proto/gen/"] }],
  ["lib/cosi/", { any: ["lib/base/", "proto/gen/", "lib/rpc/"] }],
  ["resources/templates/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "lib/cosi/resource.ts",
      "lib/cosi/typed.ts",
      "lib/cosi/state/",
      "resources/",
      "proto/gen/",
      "talos/config/",
    ],
  }],
  ["resources/text/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "lib/cosi/resource.ts",
      "lib/cosi/typed.ts",
      "lib/cosi/state/state.ts",
      "resources/",
      "proto/gen/",
    ],
  }],
  ["resources/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "lib/cosi/resource.ts",
      "lib/cosi/reasons.ts",
      "lib/cosi/state/label_selector.ts",
      "proto/gen/",
    ],
  }],
  // The sign-in page imports the colors and fonts of the web interface as text.
  ["access/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "proto/gen/",
      "lib/rpc/",
      "lib/cosi/",
      "resources/",
      "ui/core/styles/tokens.css",
    ],
  }],
  ...ADAPTERS.map((adapter) => [adapter, ADAPTER_RULE] as const),
  ["controllers/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "lib/cosi/",
      "resources/",
      "proto/gen/",
      "adapters/kubernetes/cluster_objects.ts",
      "adapters/kubernetes/collections.ts",
      "adapters/kubernetes/listed_pod.ts",
      "adapters/kubernetes/objects.ts",
      "adapters/kubernetes/placement.ts",
      "adapters/kubernetes/placement_objects.ts",
      "adapters/kubernetes/room.ts",
      "talos/disk_content.ts",
      "talos/config/",
    ],
    type: ADAPTERS,
  }],
  ["lab/", {
    any: [
      "lib/base/",
      "lib/lang/",
      "proto/gen/",
      "lib/rpc/",
      "lib/cosi/",
      "link/",
      "talos/",
      "adapters/kubernetes/",
      "adapters/registry/",
    ],
  }],
  ["soulstack/destiny/", { any: ["lib/base/", "lib/lang/", "proto/gen/soul/"] }],
  ["soulstack/", { any: ["lib/base/", "lib/lang/", "proto/gen/", "lib/rpc/"] }],
  ["server/", { any: ALL.filter((target) => !["cli/", "lab/", "soulstack/"].includes(target)) }],
  // An adoption calls the nodes itself, because the server cannot reach them yet.
  ["cli/ctl/adoption/", {
    any: [
      ...CLI_RULE.any,
      "talos/",
      "adapters/kubernetes/collections.ts",
      "adapters/kubernetes/objects.ts",
      "controllers/safety/survey/",
      "controllers/safety/risk_decision.ts",
    ],
  }],
  // `check` runs the server's own checks without a server.
  ["cli/check/", {
    any: [
      ...CLI_RULE.any,
      "talos/",
      "adapters/kubernetes/",
      "controllers/",
      "server/seed/version_notices.ts",
      "server/view/preview/pod_budgets.ts",
    ],
  }],
  // `apply` runs the server's own controllers and views without a server.
  ["cli/apply/", {
    any: [
      ...CLI_RULE.any,
      "lib/cosi/",
      "talos/",
      "balancer/",
      "adapters/kubernetes/",
      "controllers/",
      "server/config/risks_section.ts",
      "server/sessions/",
      "server/start/engine_status.ts",
      "server/start/kubernetes_access.ts",
      "server/start/kubernetes_certificate.ts",
      "server/start/teardown_port.ts",
      "server/view/",
    ],
  }],
  // A detach must prove that the nodes answer without the server.
  ["cli/ctl/export/", { any: [...CLI_RULE.any, "talos/"] }],
  // `serve` loads its threads only after it has validated the configuration.
  ["cli/serve_thread.ts", SERVE_RULE],
  ["cli/serve_worker.ts", SERVE_RULE],
  ["cli/", CLI_RULE],
  ["ui/", { any: UI_IMPORTS }],
  // The entry point picks a subcommand or a worker by name and loads nothing else.
  ["main.ts", { any: ["lib/base/"], dynamic: ALL }],
  ["scripts/", { any: ALL }],
  ["tests/", { any: [...ALL, "client/", "scripts/", "ui/", "docs/examples/"] }],
];

/** What tests beside the code may import in addition to their folder's row. */
const TEST_ADDITIONS: readonly (readonly [from: string, targets: readonly string[]])[] = [
  // Server tests use emulated machines; CLI tests use an in-memory state.
  ["server/", ["lab/"]],
  ["adapters/kubernetes/", ["lab/", "talos/config/"]],
  ["cli/", ["lib/cosi/"]],
  ["resources/templates/", ["lib/cosi/"]],
];

/** Packages that only tests may import. */
const TEST_PACKAGES = [
  "npm:@grpc/grpc-js",
  "npm:axe-core",
  "npm:oidc-provider",
  "npm:playwright-core",
  "npm:react",
  "npm:react-dom",
  "npm:react-router-dom",
  "npm:standardwebhooks",
];

/** The modules that evaluate Soul Stack sources, expressions and templates. */
const EVALUATING = /^(?:soulstack\/destiny\/(?!modules\/)|lib\/lang\/(?:cel|template)\/)/;

/** The most folders a path may have, counted from its package. */
const MAX_FOLDERS = 3;

function matches(file: string, targets: readonly string[]): boolean {
  return targets.some((target) => target.endsWith("/") ? file.startsWith(target) : file === target);
}

/** Explains why the table forbids an import between two project modules, or returns `undefined`. */
function violationOf(edge: Edge, controllers: ReadonlySet<string>): string | undefined {
  const { from, to, kind } = edge;
  if (to.startsWith("tests/") && !from.startsWith("tests/")) return "nothing imports tests";
  if (to.endsWith("_test.ts")) return "no module imports a test module";
  const test = isTest(from);
  if (controllers.has(from) && controllers.has(to)) {
    return "a controller never imports another controller: share a pure module instead";
  }
  if (from.startsWith("soulstack/soul/") && !test && EVALUATING.test(to)) {
    return 'an agent evaluates nothing: import only "soulstack/destiny/modules/" from the language';
  }
  const source = packageOf(from);
  if (packageOf(to) === source) return undefined;
  if (source === "resources/" && packageOf(to) === "resources/templates/") {
    return "a template is made of resources, so no resource imports the templates";
  }
  const rule = RULES.find(([prefix]) => matches(from, [prefix]))?.[1];
  if (rule === undefined) return `"${source}" has no row in the import table`;
  if (matches(to, rule.any)) return undefined;
  if (kind === "type" && matches(to, rule.type ?? [])) return undefined;
  // A type import loads nothing, so it is allowed wherever a dynamic import is.
  if (kind !== "value" && matches(to, rule.dynamic ?? [])) return undefined;
  if (
    test && TEST_ADDITIONS.some(([prefix, more]) => from.startsWith(prefix) && matches(to, more))
  ) {
    return undefined;
  }
  const only = matches(to, rule.type ?? [])
    ? 'only by "import type"'
    : matches(to, rule.dynamic ?? [])
    ? 'only by "await import()"'
    : "never";
  return `"${source}" may import "${to}" ${only}`;
}

/** Finds the edges that the import table forbids. */
export function findForbiddenEdges(edges: readonly Edge[]): Finding[] {
  // The catalogue imports exactly the controllers; other modules in the folder are shared code.
  const controllers = new Set(
    edges
      .filter(({ from, to, kind }) =>
        from === "controllers/catalogue.ts" && packageOf(to) === packageOf(from) && kind === "value"
      )
      .map(({ to }) => to),
  );
  const findings: Finding[] = [];
  for (const edge of edges) {
    const external = /^(npm|node|jsr|https?|data|blob):/.test(edge.to);
    const message = external ? packageViolationOf(edge) : violationOf(edge, controllers);
    if (message !== undefined) findings.push({ file: edge.from, line: edge.line, message });
  }
  return findings;
}

function packageViolationOf({ from, to }: Edge): string | undefined {
  if (!/^(npm|node):/.test(to)) return `"${to}": only npm packages and node modules are imported`;
  if (isTest(from) || from.startsWith("scripts/")) return undefined;
  if (from.startsWith("ui/") && to.startsWith("node:")) {
    return `"${to}" is not available in a browser`;
  }
  const name = TEST_PACKAGES.find((name) => to === name || to.startsWith(`${name}@`));
  return name === undefined ? undefined : `"${name}" is a package for tests only`;
}

/** Finds source files that are nested deeper than the layout allows. */
export function findDeepFolders(files: readonly string[]): Finding[] {
  return files
    .filter((file) => isModule(file) && !isGenerated(file))
    .filter((file) => file.slice(packageOf(file).length).split("/").length > MAX_FOLDERS)
    .map((file) => ({ file, message: `is nested more than ${MAX_FOLDERS} folders deep` }));
}

/** Finds barrel modules, which only re-export other modules. */
export function findBarrels(sources: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (!/^export\s+(?:type\s+)?\{[^}]*\}\s*from\b/m.test(text)) continue;
    const rest = text
      .replace(/\/\*[\s\S]*?\*\//g, "")
      .replace(/^\s*\/\/.*$/gm, "")
      .replace(/^(?:export|import)\s[^;]*?\bfrom\s*"[^"]*"[^;]*;/gm, "");
    if (rest.trim() === "") {
      findings.push({ file, message: "is a barrel: import the defining file instead" });
    }
  }
  return findings;
}

/** Runs every check of this module over a repository. */
export async function checkImports(root: string): Promise<Finding[]> {
  const files = listFiles(root).filter(isModule);
  const sources = new Map(
    files.map((file) => [file, Deno.readTextFileSync(`${root}/${file}`)] as const),
  );
  const edges = await readEdges(files, root);
  return [
    ...findForbiddenEdges(edges),
    ...findLayerViolations(edges),
    ...findCycles(edges),
    ...findPreactLeaks(edges),
    ...findDeepFolders(files),
    ...findBarrels(sources),
    ...findHoldEvaluations(sources),
    ...findReasonTests(sources),
    ...findRolloutBypasses(edges),
  ];
}

if (import.meta.main) Deno.exit(reportFindings("check_imports", await checkImports(ROOT)));
