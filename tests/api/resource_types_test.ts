// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Compares the definition of every type of the public client, and round-trips random content.

import { strictEqual } from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { NAMESPACES } from "../../resources/namespaces.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { publishDefinitions } from "../../server/api/definitions.ts";
import { createYamlSpecOf } from "../../server/api/yaml.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";

const missing = hasProgram("go", "version") ? "" : " (skipped: go is not installed)";

Deno.test({
  name: `the catalogue equals the public client's, in protobuf and YAML${missing}`,
  ignore: missing !== "",
  async fn() {
    const home = await Deno.makeTempDir();
    const state = await openState({ store: openMemoryStore() });
    const declared = new Set(CATALOGUE.map(({ type }) => type));
    // No policy, so that the client can write types that normally only the server writes.
    const service = createStateService(state, {
      yamlSpecOf: createYamlSpecOf(CATALOGUE),
      isDeclared: (type) => declared.has(type),
    });
    const server = createRpcServer({ services: [service], log: silentLogger });
    const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
    const serving = server.serve(listener);
    try {
      await publishDefinitions(state, CATALOGUE, NAMESPACES);
      await buildGo("registry", `${home}/registry`);
      const seed = SEED;
      const { code, stdout, stderr } = await new Deno.Command(`${home}/registry`, {
        args: [`http://127.0.0.1:${listener.port}`, String(seed)],
        stdout: "piped",
        stderr: "piped",
      }).output();
      const decoder = new TextDecoder();
      const output = decoder.decode(stdout) + decoder.decode(stderr);
      strictEqual(code, 0, `seed ${seed}: ${output}`);
    } finally {
      server.close();
      listener.close();
      await serving;
      await state.close();
      await Deno.remove(home, { recursive: true });
    }
  },
});
