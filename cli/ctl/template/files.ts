// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads cluster templates from disk, and confines the files that they name. @module */

import { dirname, relative, resolve, sep } from "node:path";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Fault, faultError, faultsOf } from "../../../resources/templates/faults.ts";
import { loadTemplate, type RenderedTemplate } from "../../../resources/templates/load.ts";
import { isStandardInput, readText } from "../../input_file.ts";
import { checkPatterns, findRepository, type PatternOptions, readFolder } from "../folder.ts";
import { HOST, isBelow } from "../../platform.ts";
import { decryptWithUserKeys } from "../../sops.ts";
import { usageError } from "../../usage.ts";

/** The option `--allowed-dir`. */
export interface AllowedDirOptions {
  readonly allowedDir?: string | undefined;
}

/** The options that name templates. */
export interface TemplateOptions extends AllowedDirOptions, PatternOptions {
  readonly file: readonly string[];
}

/** The text of a template; `-` is standard input. */
export interface TemplateFile {
  readonly path: string;
  readonly text: string;
  /** The directory in which it was found, if the user has named that. */
  readonly folder?: string;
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

/** As a git source does, a template may share files with others. Hidden ones may have credentials. */
function findFile(path: string, { path: template, folder }: TemplateFile, allowedDir?: string) {
  const base = dirname(template);
  try {
    return confine(path, base, allowedDir);
  } catch (error) {
    const isDefault = allowedDir === undefined && codeOf(error) === "permissionDenied";
    const root = isDefault ? findRepository(base) ?? folder : undefined;
    if (root === undefined) throw error;
    const real = confine(path, base, resolve(root));
    const names = relative(Deno.realPathSync(root), real).split(sep);
    if (names.some((name) => name.startsWith("."))) throw error;
    return real;
  }
}

function templatesIn(folder: string, options: PatternOptions): readonly TemplateFile[] {
  const { template = [], resources = [] } = Object.groupBy(
    readFolder(folder, options),
    ({ kind }) => kind,
  );
  if (resources.length > 0) {
    const names = listedNames(resources.map(({ path }) => path));
    console.error(`batuta: skipping the resources in ${names}; "diff" and "apply" read them too`);
  }
  return template;
}

/** Reads the named files, and the templates below the named directories. */
export function findTemplates(options: TemplateOptions): readonly TemplateFile[] {
  checkPatterns(options);
  const paths = options.file;
  const files = paths.flatMap((named): TemplateFile | readonly TemplateFile[] => {
    try {
      const read = (path: string) => ({ path, text: readText(path) });
      if (isStandardInput(named)) return read("-");
      if (!Deno.statSync(named).isDirectory) return read(named);
      return templatesIn(named, options);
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
      const real = findFile(path, source, allowedDir);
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
