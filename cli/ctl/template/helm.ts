// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the Helm charts of a template with the user's `helm`. @module */

import { createHash } from "node:crypto";
import { join } from "node:path";
import { childEnvironment } from "../../../lib/base/child_environment.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { manifestsOfChart, upgradeOnlyHooks } from "../../../resources/templates/chart_output.ts";
import type { ChartRequest } from "../../../resources/templates/content.ts";

const TIMEOUT_MS = 5 * 60_000;
const MAX_ERROR_LENGTH = 1000;

async function runHelm(...args: readonly string[]): Promise<string> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  let result: Deno.CommandOutput;
  try {
    result = await new Deno.Command("helm", {
      args: [...args],
      clearEnv: true,
      env: childEnvironment(),
      stdin: "null",
      signal,
    }).output();
  } catch (cause) {
    throw new CodedError("unavailable", 'Cannot run "helm"; install it on the PATH', { cause });
  }
  const decoder = new TextDecoder();
  if (result.success) return decoder.decode(result.stdout);
  const reason = signal.aborted
    ? `it took longer than ${TIMEOUT_MS / 60_000} minutes`
    : oneLine(decoder.decode(result.stderr)).trim().slice(0, MAX_ERROR_LENGTH);
  throw new CodedError("failedPrecondition", `"helm ${args[0]}" failed: ${reason}`);
}

/** Downloads a chart into an empty directory, and returns the path of its archive. */
async function pull({ repository = "", chart = "", version }: ChartRequest, directory: string) {
  const source = repository.startsWith("oci:")
    ? [`${repository.replace(/\/$/, "")}/${chart}`]
    : [chart, `--repo=${repository}`];
  await runHelm("pull", ...source, `--version=${version}`, `--destination=${directory}`);
  const [entry] = await Array.fromAsync(Deno.readDir(directory));
  if (entry === undefined) throw new CodedError("notFound", '"helm pull" saved no chart archive');
  return join(directory, entry.name);
}

function checkDigest(archive: Uint8Array, expected: string | undefined): void {
  const digest = `sha256:${createHash("sha256").update(archive).digest("hex")}`;
  if (digest === expected?.toLowerCase()) return;
  throw new CodedError(
    "failedPrecondition",
    expected === undefined
      ? `the chart is not pinned; if you trust this archive, add "digest: ${digest}" to helm`
      : `the chart's archive has the digest ${digest}, which differs from helm.digest; ` +
        "update helm.digest only if you expect another archive",
  );
}

/** A chart that generates certificates or passwords would replace them at every sync. */
function checkRepeatable(first: string, second: string): void {
  if (first === second) return;
  const again = new Set(second.split(/^---$/m));
  const files = first.split(/^---$/m).filter((document) => !again.has(document))
    .flatMap((document) => /^# Source: (.*)/m.exec(document)?.[1] ?? []);
  throw new CodedError(
    "failedPrecondition",
    `the chart generates random content in ${[...new Set(files)].join(", ")}, which every sync ` +
      "would replace; set the values that supply or disable this content",
  );
}

/** Empty if the chart cannot render an upgrade without `lookup`, as many that keep a password. */
async function renderUpgradeHooks(
  args: readonly string[],
  install: string,
  { hasSecrets }: ChartRequest,
): Promise<string> {
  const render = async () => upgradeOnlyHooks(install, await runHelm(...args, "--is-upgrade"));
  const hooks = await render().catch((error) => {
    if (codeOf(error) !== "failedPrecondition") throw error;
    const warning = `hooks that only an upgrade renders are left out: ${formatError(error)}`;
    if (!hasSecrets) console.error(`batuta: ${warning}`);
    return "";
  });
  if (hooks !== "") checkRepeatable(hooks, await render());
  return hooks;
}

/**
 * Verifies the digest of a chart and renders it.
 *
 * @param archivePath The path of a local archive; without it, the chart is downloaded.
 */
export async function renderChart(request: ChartRequest, archivePath?: string): Promise<string> {
  const directory = await Deno.makeTempDir({ prefix: "batuta-chart-" });
  try {
    const archive = await Deno.readFile(archivePath ?? await pull(request, directory));
    checkDigest(archive, request.digest);
    // Helm reads a private copy, so the archive cannot change after the check.
    const copy = join(directory, "verified.tgz");
    await Deno.writeFile(copy, archive);
    const args = [
      ...["template", request.release, copy, "--include-crds", "--skip-tests"],
      ...[`--namespace=${request.namespace}`, `--kube-version=${request.kubernetesVersion}`],
    ];
    for (const [index, text] of request.valueTexts.entries()) {
      const file = join(directory, `values-${index}.yaml`);
      await Deno.writeTextFile(file, text);
      args.push(`--values=${file}`);
    }
    const output = await runHelm(...args);
    checkRepeatable(output, await runHelm(...args));
    return manifestsOfChart(output + await renderUpgradeHooks(args, output, request), request);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
