// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { formatError } from "../../../lib/base/errors.ts";
import { bundleFromYaml, generateBundle } from "../secrets/bundle.ts";
import { parseContract } from "../contract.ts";
import { generateConfig } from "./generate.ts";
import { goldenTest, readGolden } from "../testing.ts";

// The recordings predate contract 1.15; `tests/configuration/machinery_test.ts` compares it.
for (let minor = 3; minor <= 14; minor++) {
  for (const machineType of ["controlplane", "worker"] as const) {
    goldenTest(`generateConfig() gives the golden ${machineType} of contract 1.${minor}`, () => {
      const config = generateConfig({
        bundle: bundleFromYaml(readGolden("talos/stability/secrets.yaml")),
        clusterName: "base",
        endpoint: "https://base:6443",
        kubernetesVersion: "1.28.0",
        contract: parseContract(`v1.${minor}`),
        machineType,
      });
      assert.equal(config, readGolden(`talos/stability/v1.${minor}/base-${machineType}.yaml`));
    });
  }
}

Deno.test("generateConfig() refuses an endpoint without a scheme and a missing version", async () => {
  const contract = parseContract("v1.12");
  const input = {
    bundle: await generateBundle({ contract, nowMs: Date.now() }),
    clusterName: "a",
    contract,
    machineType: "worker",
  } as const;
  const problem = (endpoint: string, kubernetesVersion: string) => {
    try {
      return generateConfig({ ...input, endpoint, kubernetesVersion });
    } catch (error) {
      return formatError(error);
    }
  };
  assert.match(problem("https://192.0.2.1:6443", "v1.34.1"), /kubelet:v1\.34\.1/);
  assert.match(
    problem("192.0.2.1:6443", ""),
    /the endpoint must be a URL such as .*; the Kubernetes version must be one such as 1\.34\.1/,
  );
});
