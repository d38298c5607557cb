// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { checkImports, findBarrels, findDeepFolders, findForbiddenEdges } from "./check_imports.ts";
import { findCycles, findLayerViolations } from "./check_layers.ts";
import { findPreactLeaks } from "./check_preact.ts";
import type { Edge, EdgeKind } from "./module_graph.ts";

function edge(from: string, to: string, kind: EdgeKind = "value"): Edge {
  return { from, to, kind, line: 1 };
}

const ALLOWED: readonly Edge[] = [
  edge("lib/rpc/client.ts", "lib/base/errors.ts"),
  edge("lib/rpc/client.ts", "node:net"),
  edge("lib/cosi/state/client.ts", "lib/rpc/client.ts"),
  edge("resources/link/link.ts", "lib/cosi/resource.ts"),
  edge("controllers/machines/link/peer.ts", "link/peers.ts", "type"),
  edge("controllers/config/render.ts", "talos/config/render.ts"),
  edge("server/serve.ts", "controllers/catalogue.ts"),
  edge("server/join/join_test.ts", "lab/machine.ts"),
  edge("cli/serve.ts", "server/serve.ts", "dynamic"),
  edge("cli/config.ts", "server/config/parse_config.ts", "dynamic"),
  edge("cli/config.ts", "talos/config/patch.ts", "type"),
  edge("main.ts", "link/tunnel_worker.ts", "dynamic"),
  edge("lib/rpc/peer_test.ts", "npm:@grpc/grpc-js@1.14.7"),
  edge("tests/integration/lab_test.ts", "scripts/compile.ts"),
];

const FORBIDDEN: readonly (readonly [Edge, RegExp])[] = [
  [
    edge("lib/base/log.ts", "lib/rpc/stream/stream.ts"),
    /"lib\/base\/" may import "lib\/rpc\/stream\/stream.ts" never/,
  ],
  [edge("soulstack/soul/session.ts", "soulstack/destiny/plan/run.ts"), /evaluates nothing/],
  [edge("soulstack/soul/session.ts", "lib/lang/template/template.ts"), /evaluates nothing/],
  [edge("soulstack/destiny/plan/run.ts", "lib/rpc/client.ts"), /never/],
  [edge("server/serve.ts", "soulstack/destiny/plan/run.ts"), /never/],
  [edge("lib/cosi/resource.ts", "resources/link/link.ts"), /never/],
  [edge("resources/link/link.ts", "lib/cosi/runtime/queue.ts"), /never/],
  [edge("link/peers.ts", "talos/client.ts"), /never/],
  [edge("link/peers.ts", "lib/cosi/resource.ts", "type"), /never/],
  [edge("controllers/machines/link/peer.ts", "link/peers.ts"), /only by "import type"/],
  [edge("controllers/machines/link/peer.ts", "lib/rpc/client.ts", "type"), /never/],
  [edge("lab/machine.ts", "server/serve.ts"), /never/],
  [edge("server/serve.ts", "lab/machine.ts", "dynamic"), /never/],
  [edge("cli/serve.ts", "server/serve.ts"), /only by "await import\(\)"/],
  [edge("cli/config.ts", "talos/config/patch.ts"), /only by "await import\(\)"/],
  [edge("cli/serve.ts", "controllers/catalogue.ts", "dynamic"), /never/],
  [edge("main.ts", "cli/ctl.ts"), /only by "await import\(\)"/],
  [edge("link/peers.ts", "tests/fixtures.ts"), /nothing imports tests/],
  [edge("link/peers.ts", "link/peers_test.ts"), /no module imports a test/],
  [edge("server/serve.ts", "scripts/tree.ts"), /never/],
  [edge("stray/thing.ts", "lib/base/errors.ts"), /no row/],
  [edge("lib/rpc/client.ts", "npm:@grpc/grpc-js@1.14.7"), /package for tests only/],
  [edge("lib/rpc/client.ts", "https://example.org/x.ts"), /only npm packages/],
];

Deno.test("findForbiddenEdges() accepts what the table allows", () => {
  deepStrictEqual(findForbiddenEdges(ALLOWED), []);
});

for (const [forbidden, message] of FORBIDDEN) {
  const { from, to, kind } = forbidden;
  Deno.test(`findForbiddenEdges() refuses ${from} -> ${to} (${kind})`, () => {
    const findings = findForbiddenEdges([forbidden]);
    strictEqual(findings.length, 1);
    match(findings[0]?.message ?? "", message);
  });
}

Deno.test("findForbiddenEdges() refuses a controller that imports another one", () => {
  const findings = findForbiddenEdges([
    edge("controllers/catalogue.ts", "controllers/machines/link/peer.ts"),
    edge("controllers/catalogue.ts", "controllers/machines/inventory/machine.ts"),
    edge("controllers/machines/link/peer.ts", "controllers/machines/inventory/machine.ts"),
    edge("controllers/machines/link/peer.ts", "controllers/machines/link/stage.ts"),
  ]);
  deepStrictEqual(findings.map(({ file }) => file), ["controllers/machines/link/peer.ts"]);
});

Deno.test("findLayerViolations() accepts imports downwards, within a package and by tests", () => {
  const findings = findLayerViolations([
    edge("lib/rpc/server.ts", "lib/rpc/stream/tcp.ts"),
    edge("lib/rpc/http2/session.ts", "lib/rpc/http2/frames.ts"),
    edge("lib/cosi/state/core.ts", "lib/cosi/resource.ts"),
    edge("lib/cosi/store/kv/store.ts", "lib/cosi/store/codec.ts"),
    edge("lib/rpc/stream/tls_test.ts", "lib/rpc/server.ts"),
    edge("lib/cosi/testing.ts", "lib/cosi/engine/runtime.ts"),
  ]);
  deepStrictEqual(findings, []);
});

const VIOLATIONS: readonly (readonly [Edge, RegExp])[] = [
  [edge("lib/rpc/http2/session.ts", "lib/rpc/grpc/status.ts", "type"), /above "lib\/rpc\/http2\/"/],
  [edge("lib/cosi/state/core.ts", "lib/cosi/controller.ts"), /above/],
  [edge("server/api/http.ts", "server/serve.ts", "dynamic"), /above/],
  [edge("lib/cosi/store/kv/store.ts", "lib/cosi/store/etcd/layout.ts"), /beside/],
  [edge("lib/rpc/loose.ts", "lib/rpc/stream/tcp.ts"), /no layer of "lib\/rpc\/"/],
  [edge("cli/ctl.ts", "lib/cosi/stray/thing.ts"), /no layer of "lib\/cosi\/"/],
];

for (const [wrong, message] of VIOLATIONS) {
  Deno.test(`findLayerViolations() refuses ${wrong.from} -> ${wrong.to}`, () => {
    const findings = findLayerViolations([wrong]);
    strictEqual(findings.length, 1);
    match(findings[0]?.message ?? "", message);
  });
}

Deno.test("findCycles() distinguishes a cycle from two paths to one file, and names its files", () => {
  const edges = [edge("a", "b"), edge("a", "d"), edge("b", "c", "dynamic"), edge("c", "d")];
  deepStrictEqual(findCycles(edges), []);
  const findings = findCycles([...edges, edge("d", "b", "type")]);
  strictEqual(findings.length, 1);
  match(findings[0]?.message ?? "", /cycle b -> c -> d -> b:/);
});

Deno.test("findDeepFolders() refuses a fourth folder", () => {
  const files = ["a/b/c/d.ts", "a/b/c/d/e.ts", "proto/gen/a/b/c_pb.ts", "a/b/c/d/e/f.txt"];
  deepStrictEqual(findDeepFolders(files).map(({ file }) => file), ["a/b/c/d/e.ts"]);
});

Deno.test("findBarrels() distinguishes a barrel from a module with a re-export", () => {
  const findings = findBarrels(
    new Map([
      [
        "a/barrel.ts",
        '// x\n/** y */\nexport { a } from "./a.ts";\nexport type { B } from "./b.ts";\n',
      ],
      ["a/module.ts", 'export type { B } from "./b.ts";\nexport const C = 1;\n'],
    ]),
  );
  deepStrictEqual(findings.map(({ file }) => file), ["a/barrel.ts"]);
});

Deno.test("checkImports() finds violations seeded in a real tree", async () => {
  const root = await Deno.makeTempDir();
  try {
    for (const folder of ["lib/base", "link/net", "controllers/machines/link"]) {
      await Deno.mkdir(`${root}/${folder}`, { recursive: true });
    }
    const write = (file: string, text: string) => Deno.writeTextFile(`${root}/${file}`, text);
    await write("deno.json", "{}");
    await write("link/peers.ts", "export interface Peers {}\nexport const peers: Peers = {};\n");
    await write(
      "lib/base/log.ts",
      '\nimport { peers } from "../../link/peers.ts";\nexport default peers;\n',
    );
    await write(
      "controllers/machines/link/good.ts",
      'import type { Peers } from "../../../link/peers.ts";\nexport type P = Peers;\n',
    );
    await write(
      "controllers/machines/link/bad.ts",
      'import { peers } from "../../../link/peers.ts";\nexport const p = peers;\n',
    );
    await write("link/peer_table.ts", "export {};\n");
    await write("link/net/up.ts", 'import "../peer_table.ts";\n');
    await write("lib/base/a.ts", 'import type { B } from "./b.ts";\nexport type A = B[];\n');
    await write("lib/base/b.ts", 'import type { A } from "./a.ts";\nexport type B = A[];\n');
    const findings = await checkImports(root);
    deepStrictEqual(findings.map(({ file, line }) => [file, line]), [
      ["controllers/machines/link/bad.ts", 1],
      ["lib/base/log.ts", 2],
      ["link/net/up.ts", 1],
      ["lib/base/b.ts", 1],
    ]);
  } finally {
    await Deno.remove(root, { recursive: true });
  }
});

Deno.test("a test outside ui/ may import only the modules that need no Preact", () => {
  const findings = findPreactLeaks([
    edge("tests/a_test.ts", "ui/plan.ts"),
    edge("tests/a_test.ts", "ui/text.ts"),
    edge("ui/plan.ts", "ui/steps.ts"),
    edge("ui/steps.ts", "npm:preact@11.3.0/compat", "type"),
    edge("ui/view.tsx", "ui/steps.ts"),
    edge("ui/view.tsx", "ui/text.ts"),
  ]);
  deepStrictEqual(findings.map(({ message }) => message), ['"ui/plan.ts" needs Preact']);
});
