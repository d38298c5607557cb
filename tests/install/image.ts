// SPDX-License-Identifier: AGPL-3.0-or-later

/** Unpacks the container image and runs it with the restrictions of the Helm chart. @module */

import { match, notStrictEqual, strictEqual } from "node:assert/strict";
import { parse, parseAllDocuments } from "yaml";
import { VERSION } from "../../lib/base/version.ts";
import { packageImage } from "../../scripts/package_image.ts";
import { ROOT } from "../../scripts/tree.ts";
import { parseConfig } from "../../server/config/parse_config.ts";
import { runProgram } from "../support/run_program.ts";

/**
 * Mounts the root file system `$1` read-only, with a volume as the kubelet prepares it, and runs
 * the other arguments as the user `$2`.
 */
const ENTER = `
root=$1 user=$2; shift 2
ip link set lo up
mount --bind "$root" "$root"
mount -o remount,bind,ro "$root"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
mount -t tmpfs -o "mode=2775,gid=\${user#*:}" tmpfs "$root/var/lib/batuta"
mount -t tmpfs tmpfs "$root/dev"
for name in null urandom; do touch "$root/dev/$name"; mount --bind /dev/$name "$root/dev/$name"; done
exec setpriv --no-new-privs --clear-groups env -i "$@"
`;

/** The `process` of an OCI runtime configuration. */
interface Process {
  readonly user: { readonly uid: number; readonly gid: number };
  readonly args: readonly string[];
  readonly env: readonly string[];
  readonly cwd: string;
}

/** The arguments of `unshare` that run a process in new mount, network and PID namespaces. */
function isolate(root: string, { user: { uid, gid }, args, env, cwd }: Process): string[] {
  return [
    ...["--mount", "--net", "--pid", "--fork", "--kill-child"],
    ...["sh", "-ec", ENTER, "sh", root, `${uid}:${gid}`, ...env],
    ...["/usr/bin/unshare", `--root=${root}`, `--wd=${cwd}`, `-S${uid}`, `-G${gid}`, ...args],
  ];
}

/** Renders the chart, and returns the server's configuration and the path of its readiness probe. */
export async function renderChart(): Promise<{ readonly config: string; readonly probe: string }> {
  const values = [
    "image.repository=batuta,domain=batuta.example.org,stateKey.existingSecret=key",
    "config.compression.download=false,config.imageFactory.baseUrl=http://localhost:1",
    "config.kubernetesReleases.registryUrl=http://localhost:1",
  ].join();
  const text = await runProgram("helm", [
    "template",
    `${ROOT}/deploy/helm/batuta`,
    "--set",
    values,
  ]);
  const objects = parseAllDocuments(text).map((document) => document.toJS());
  const find = (kind: string) => objects.find((object) => object.kind === kind);
  const [{ ports, readinessProbe: { httpGet } }] =
    find("StatefulSet").spec.template.spec.containers;
  const port = ports.find(({ name }: { name: string }) => name === httpGet.port).containerPort;
  const probe = `${httpGet.scheme}://127.0.0.1:${port}${httpGet.path}`;
  return { config: find("ConfigMap").data["batuta.yaml"], probe };
}

/** Runs the image's default command as PID 1, until it is ready, and stops it with SIGTERM. */
async function serve(root: string, process: Process): Promise<void> {
  const { config, probe } = await renderChart();
  await Deno.writeTextFile(`${root}/etc/batuta/batuta.yaml`, config);
  const key = `BATUTA_STATE_KEY=${crypto.getRandomValues(new Uint8Array(32)).toBase64()}`;
  const args = isolate(root, { ...process, env: [...process.env, key] });
  const child = new Deno.Command("unshare", {
    args,
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  })
    .spawn();
  const findServer = async () => Number(await runProgram("pgrep", ["-P", String(child.pid)]));
  // `unshare` does not forward signals, so the deadline must end the server itself.
  const kill = async () => Deno.kill(await findServer(), "SIGKILL");
  const deadline = AbortSignal.timeout(300_000);
  deadline.addEventListener("abort", kill);
  let [log, isStarted] = ["", false];
  try {
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
      log += text;
      if (isStarted || !log.includes('"msg":"server started"')) continue;
      isStarted = true;
      const pid = await findServer();
      try {
        match(await runProgram("cat", [`/proc/${pid}/status`]), /^CapPrm:\s+0+$/m);
        const curl = ["curl", "-fsSk", "--noproxy", "*", "--retry", "8", probe];
        await runProgram("nsenter", [`--net=/proc/${pid}/ns/net`, ...curl]);
      } finally {
        Deno.kill(pid, "SIGTERM");
      }
    }
  } finally {
    await child.status;
    deadline.removeEventListener("abort", kill);
  }
  strictEqual(isStarted && (await child.status).code, 0, log);
}

/** Builds the image from an executable, and runs the lab and the server in it. */
export async function checkImage(program: string, folder: string): Promise<void> {
  const archive = await packageImage(folder, program, "amd64");
  await runProgram("tar", ["-xf", archive, `--one-top-level=${folder}/layout`]);
  const bundle = `${folder}/bundle`;
  await runProgram("umoci", ["unpack", "--image", `${folder}/layout:${VERSION}`, bundle]);
  const process: Process = JSON.parse(await Deno.readTextFile(`${bundle}/config.json`)).process;
  notStrictEqual(process.user.uid, 0);
  const lab = ["lab", "--no-download", "--once", "--machines", "1", "--timeout", "300"];
  const args = [...process.args.slice(0, 1), ...lab];
  const output = await runProgram("unshare", isolate(`${bundle}/rootfs`, { ...process, args }));
  match(output, /^cluster "lab" is running$/m);
  await serve(`${bundle}/rootfs`, process);

  const compose = (name: string) => Deno.readTextFileSync(`${ROOT}/deploy/compose/${name}`);
  parseConfig(compose("batuta.yaml"));
  match(parse(compose("compose.yaml")).services.batuta.volumes[0], RegExp(`:${process.args[3]}:`));
}
