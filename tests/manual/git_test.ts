// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the manual's page on git sources, against a lab and the real `git http-backend`. @module */

import { join } from "node:path";
import { createRepository, GIT_PASSWORD, serveHttps } from "../../adapters/git/testing.ts";
import { openShell } from "../support/manual_shell.ts";
import { freeTcpPort } from "../support/ports.ts";
import { followExample, type HostNames } from "./follow_page.ts";

const FILE = "docs/clusters/git.md";
const EXAMPLE_URL = "https://git.example.com/infra/fleet.git";

const CLASS = `metadata: {type: MachineClasses.omni.sidero.dev, id: any}
spec: {matchlabels: [omni.sidero.dev/arch]}
`;

const TEMPLATE = `kind: Cluster
name: shop
talos: {version: v1.14.0}
kubernetes: {version: v1.34.1}
---
kind: ControlPlane
machineClass: {name: any, size: 1}
`;

Deno.test("the page on git sources shows a sync, an invalid commit and a held deletion", async () => {
  await using cleanup = new AsyncDisposableStack();
  const repository = cleanup.use(await createRepository());
  const { remote } = cleanup.use(await serveHttps(repository));
  const address = `127.0.0.1:${freeTcpPort()}`;
  const shell = await openShell(`http://${address}`, cleanup);
  await Deno.writeTextFile(join(shell.home, "token.txt"), GIT_PASSWORD);
  await Deno.writeTextFile(join(shell.home, "ca.pem"), remote.ca);
  const options = `--machines 1 --api-bind ${address} --no-download --no-kubernetes`;
  await shell.start(`batuta lab --talos 1.14.0 --no-cluster ${options}`).expect(/joined/);

  const names: HostNames = {
    // The lab has no accounts.
    toLab: (script) =>
      script.replace(EXAMPLE_URL, `${remote.url} --git-ca ca.pem`).replace("--account gitops", ""),
    toManual: (output) => output.replaceAll(remote.url, EXAMPLE_URL),
  };

  await repository.commit({ "clusters/class.yaml": CLASS, "clusters/shop.yaml": TEMPLATE });
  await followExample(shell, FILE, "source create", { names });
  await shell.run(FILE, "batuta ctl cluster status shop --wait");
  await repository.commit({ "clusters/shop.yaml": TEMPLATE.replace("talos", "tallos") });
  await followExample(shell, FILE, "source sync", { names, ending: "failure" });
  await repository.commit({ "clusters/shop.yaml": null });
  await shell.run(FILE, "batuta ctl source sync fleet", "failure");
  await followExample(shell, FILE, "source status", { names });
});
