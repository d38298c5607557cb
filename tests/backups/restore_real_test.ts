// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import {
  deepStrictEqual,
  match,
  notDeepStrictEqual,
  ok,
  rejects,
  strictEqual,
} from "node:assert/strict";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { findResource } from "../../lib/cosi/typed.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { hasProgram } from "../support/lab_server.ts";
import { CLUSTER, isReady } from "../support/emulated_cluster.ts";
import { startBackupSite } from "../support/backup_site.ts";
import { BATUTA } from "../support/program.ts";

const programs = findKubernetesPrograms();
const ignore = !programs || !hasProgram("etcdctl", "version") || !hasProgram("kubectl", "help");

async function run(program: string, ...args: string[]): Promise<string> {
  const { success, stdout, stderr } = await new Deno.Command(program, { args }).output();
  ok(success, new TextDecoder().decode(stderr));
  return new TextDecoder().decode(stdout);
}

function batuta(...args: string[]): Promise<string> {
  return run(...BATUTA, ...args);
}

function onlyIn(folder: string): string {
  const entries = [...Deno.readDirSync(folder)].filter(({ name }) => !name.startsWith("."));
  strictEqual(entries.length, 1);
  return `${folder}/${entries[0]?.name}`;
}

Deno.test("a restored cluster has the same objects (needs Kubernetes, etcd and etcdctl)", {
  ignore,
}, async (t) => {
  ok(programs);
  await using cleanup = new AsyncDisposableStack();
  const home = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const key = await batuta("backup", "keygen");
  await Deno.writeTextFile(`${home}/key`, key);
  const settings = { folder: `${home}/backups`, recoveryKeys: key.match(/age1\w+/) };
  const site = cleanup.use(
    await startBackupSite(1, settings, { programs, directory: `${home}/real` }),
  );
  const kubectl = (line: string) =>
    run(
      "kubectl",
      `--kubeconfig=${onlyIn(`${home}/real`)}/kubeconfig`,
      `--cache-dir=${home}/cache`,
      "-n",
      "shop",
      ...line.split(" "),
    );
  const objects = async (): Promise<unknown[]> => {
    await site.until(
      "the API serves",
      async () => site.cluster.apiServers.size > 0 && await isReady(site.server.state),
    );
    return JSON.parse(await kubectl("get secrets,services,roles,clusterrolebindings -o json"))
      .items;
  };
  await kubectl("create namespace shop");
  await kubectl("create secret generic till --from-literal=pin=open-sesame");
  await kubectl("create service clusterip web --tcp=80");
  await kubectl("create role clerk --verb=get --resource=pods");
  const before = await objects();
  const name = /verified: (\S+)/.exec(await site.run(0, "backup create"))?.[1] ?? "";
  await t.step("the backup file is encrypted, and the recovery key decrypts it", async () => {
    const uuid = (await findResource(site.server.state, ClusterUUID, CLUSTER))?.spec.uuid;
    const file = `${settings.folder}/${uuid}/${name}`;
    ok(!(await Deno.readTextFile(file)).includes("open-sesame"));
    await batuta("backup", "open", file, "--identity", `${home}/key`, "--output", `${home}/open`);
    ok((await Deno.readTextFile(`${home}/open/etcd.snapshot`)).includes("open-sesame"));
    const { cluster } = JSON.parse(await Deno.readTextFile(`${home}/open/secrets.json`));
    ok(site.controlPlanes[0]?.config?.includes(cluster.secretboxEncryptionSecret));
  });
  await t.step(
    "deleted objects return with their UID and version, and newer objects are gone",
    async () => {
      await kubectl("delete secret/till service/web");
      await kubectl("create secret generic later");
      notDeepStrictEqual(await objects(), before);
      match(
        await site.run(0, "restore", name, "--confirm", CLUSTER),
        /previous etcd data is saved as backup/,
      );
      deepStrictEqual(await objects(), before);
    },
  );
  await t.step(
    "the real API server goes through a rotation, and then refuses old clients",
    async () => {
      const directory = onlyIn(`${home}/real`);
      for (const file of ["client.crt", "client.key"]) {
        await Deno.copyFile(`${directory}/${file}`, `${home}/${file}`);
      }
      // The old client trusts the new CA, so that only its own certificate can fail.
      const readAsOldAdmin = () =>
        kubectl([
          "--kubeconfig=/dev/null",
          `--server=${/https:\/\/[\d.:]+/.exec(Deno.readTextFileSync(`${directory}/kubeconfig`))}`,
          `--certificate-authority=${directory}/ca.crt`,
          `--client-certificate=${home}/client.crt --client-key=${home}/client.key`,
          "get secrets",
        ].join(" "));
      match(await readAsOldAdmin(), /till/);
      match(await site.run(0, "rotate", "kubernetes-ca"), /rotated; restart your own pods/);
      deepStrictEqual(await objects(), before);
      await rejects(readAsOldAdmin(), /Unauthorized|must be logged in/);
    },
  );
});
