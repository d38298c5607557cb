// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets the source URL in the sources, so that the npm package has it as the executables do. @module */

const DECLARATION = /^export const SOURCE_URL: string = ".*";$/m;

/** Writes the URL into `lib/base/version.ts`. Disposing of the result restores the file. */
export function withSourceUrl(file: string, url: string): Disposable {
  if (!/^https?:\/\//.test(url) || !URL.canParse(url)) {
    throw new Error(`--source-url must begin with "https://" or "http://": got "${url}"`);
  }
  const original = Deno.readTextFileSync(file);
  if (!DECLARATION.test(original)) throw new Error(`"${file}" does not declare SOURCE_URL`);
  const declaration = `export const SOURCE_URL: string = ${JSON.stringify(url)};`;
  Deno.writeTextFileSync(file, original.replace(DECLARATION, () => declaration));
  return { [Symbol.dispose]: () => Deno.writeTextFileSync(file, original) };
}
