// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads cluster templates from disk, and confines the files that they name. @module */

import { dirname, resolve } from "node:path";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { mayHideDefinition } from "../../../lib/lang/sops/detect.ts";
import { type Fault, faultError, faultsOf } from "../../../resources/templates/faults.ts";
import { loadTemplate, type RenderedTemplate } from "../../../resources/templates/load.ts";
import { isTemplate } from "../../../resources/templates/parse.ts";
import { isStandardInput, readText } from "../../input_file.ts";
import { yamlFilesBelow } from "../yaml_files.ts";
import { HOST, isBelow } from "../../platform.ts";
import { decryptWithUserKeys } from "../../sops.ts";
import { usageError } from "../../usage.ts";

/** The option `--allowed-dir`. */
export interface AllowedDirOptions {
  readonly allowedDir?: string | undefined;
}

/** The options that name templates. */
export interface TemplateOptions extends AllowedDirOptions {
  readonly file: readonly string[];
}

/** The text of a template; `-` is standard input. */
export interface TemplateFile {
  readonly path: string;
  readonly text: string;
}

/** Rendered templates, and the real paths of the files that they name. */
export interface LoadedTemplates {
  readonly templates: readonly RenderedTemplate[];
  readonly included: ReadonlySet<string>;
}

/** The real path of a regular file below the allowed directory, which is relative to `base`. */
function confine(path: string, base: string, allowedDir = "."): string {
  const [allowed, file] = [resolve(base, allowedDir), resolve(base, path)];
  const outside = new CodedError(
    "permissionDenied",
    `"${path}" leads outside the directory ${allowed}; to allow it, pass --allowed-dir`,
  );
  let real: string;
  try {
    real = Deno.realPathSync(file);
    if (!isBelow(HOST, Deno.realPathSync(allowed), real)) throw outside;
  } catch (cause) {
    if (cause === outside || !isBelow(HOST, allowed, file)) throw outside;
    const problem = cause instanceof Deno.errors.NotFound ? "does not exist" : "is not readable";
    throw new CodedError("notFound", `file "${path}" ${problem} (${file})`);
  }
  if (Deno.statSync(real).isFile) return real;
  throw new CodedError("invalidArgument", `"${path}" is not a regular file`);
}

function isUsableTemplate({ path, text }: TemplateFile): boolean {
  if (isTemplate(text)) return true;
  if (!mayHideDefinition(text)) return false;
  throw usageError(
    `Cannot read ${JSON.stringify(path)}: SOPS can encrypt only the files that a template names, ` +
      "not the template; decrypt it, or name the other templates with -f",
  );
}

/** Reads the named files, and the templates below the named directories. */
export function findTemplates({ file: paths }: TemplateOptions): readonly TemplateFile[] {
  const files = paths.flatMap((named) => {
    try {
      const read = (path: string) => ({ path, text: readText(path) });
      if (isStandardInput(named)) return read("-");
      if (!Deno.statSync(named).isDirectory) return read(named);
      return [...yamlFilesBelow(named)].map(read).filter(isUsableTemplate);
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) throw usageError(`file "${named}" does not exist`);
      throw codeOf(error) === undefined ? error : usageError(formatError(error));
    }
  });
  if (files.length === 0) throw usageError(`no cluster templates found in ${paths.join(", ")}`);
  return files;
}

/** The name of a template in messages. */
export function nameOfFile({ path }: TemplateFile): string {
  return path === "-" ? "standard input" : path;
}

/**
 * Renders templates. Reports the faults of all of them as one usage error.
 *
 * @param runsHelm Whether the command has the permission to run programs.
 */
export async function loadTemplates(
  files: readonly TemplateFile[],
  { allowedDir }: AllowedDirOptions,
  runsHelm = true,
): Promise<LoadedTemplates> {
  const [included, faults] = [new Set<string>(), [] as Fault[]];
  const byCluster = new Map<string, RenderedTemplate>();
  for (const source of files) {
    const file = nameOfFile(source);
    const find = (path: string): string => {
      const real = confine(path, dirname(source.path), allowedDir);
      included.add(real);
      return real;
    };
    try {
      const template = await loadTemplate({
        file,
        text: source.text,
        // `omnictl` keeps a byte order mark, so dropping it would make the clients disagree.
        readFile: (path) => readText(find(path), { keepsUtf8Bom: true }),
        decrypt: decryptWithUserKeys,
        ...runsHelm && {
          renderChart: async (chart) =>
            (await import("./helm.ts")).renderChart(chart, chart.archive && find(chart.archive)),
        },
      });
      const other = byCluster.get(template.cluster)?.resources[0]?.source.file;
      if (other === undefined) byCluster.set(template.cluster, template);
      else faults.push({ file, line: 1, message: `${other} also defines "${template.cluster}"` });
    } catch (error) {
      if (faultsOf(error).length === 0) throw error;
      for (const fault of faultsOf(error)) faults.push(fault);
    }
  }
  if (faults.length > 0) throw usageError(faultError(faults).message);
  return { templates: [...byCluster.values()], included };
}
