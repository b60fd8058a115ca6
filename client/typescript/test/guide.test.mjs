// Installs the packed package in an empty project, and runs there the examples of the guide and the README, and those
// of the guides of earlier releases.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { Client } from "quorate-client";
import { eventually, freePort, PACKAGE, PATIENCE_MS, startNode, temporaryDirectory } from "./servers.mjs";

/** Each guide begins with these examples, which are programs of their own. */
const RELEASES = { "0.4.0": ["express", "hono", "route"], "0.5.0": ["express", "hono", "route", "fastify"] };
const nodes = await Promise.all([
  startNode(),
  startNode({ isSecure: true }),
  ...Object.keys(RELEASES).map(() => startNode()),
]);
const [node, secure, ...nodesOfReleases] = nodes;
const port = await freePort();
after(() => Promise.all(nodes.map((each) => each.stop())));
const env = { ...process.env, QUORATE_TOKEN: secure.token, NEXT_TELEMETRY_DISABLED: "1" };

async function run(cwd, program, ...args) {
  const result = promisify(execFile)(program, args, { cwd, env, timeout: 300_000 });
  return (await result.catch((error) => assert.fail(`${error.message}${error.stdout}`))).stdout;
}

function write(directory, files) {
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), content);
  }
}

/** The code blocks of a page in one language, with the addresses of these tests. */
function blocks(page, language, { url, adminUrl } = node) {
  const text = page
    .replaceAll(/localhost:2000\d/g, new URL(url).host)
    .replaceAll("localhost:20101", new URL(adminUrl).host)
    .replaceAll("https://node-1.example:20001", secure.url)
    .replaceAll("listen(3000)", `listen(${port}, "127.0.0.1")`)
    .replaceAll("listen({ port: 3000 })", `listen({ port: ${port}, host: "127.0.0.1" })`)
    .replaceAll("port: 3000", `port: ${port}, hostname: "127.0.0.1"`);
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, "gms"))].map((match) => match[1]);
}

const REPOSITORY = join(PACKAGE, "../..");
const GUIDE = readFileSync(join(REPOSITORY, "docs/guides/typescript.md"), "utf8");
const BILLING = readFileSync(join(REPOSITORY, "docs/guides/billing-typescript.md"), "utf8");
const README = readFileSync(join(PACKAGE, "README.md"), "utf8");
const releases = await Promise.all(
  Object.entries(RELEASES).map(async ([version, programs], index) => {
    const commit = readFileSync(join(REPOSITORY, "tests/releases", version, "commit"), "utf8").trim();
    const guide = await run(REPOSITORY, "git", "show", `${commit}:docs/guides/typescript.md`);
    return { version, programs, commit, oldBlocks: (language) => blocks(guide, language, nodesOfReleases[index]) };
  }),
);
const [express, hono, route, fastify, ...steps] = blocks(GUIDE, "ts");
const project = temporaryDirectory();
const install = (cwd) => run(cwd, "npm", "install", "--offline", "--no-audit", "--no-fund", tarball);
const tsc = (...args) => run(project, join(PACKAGE, "node_modules/.bin/tsc"), ...TSC_OPTIONS, ...args);
/** Older than the package's own, because its types must also compile in projects with such options. */
const TSC_OPTIONS = ["--strict", "--target", "es2022", "--module", "node16"];

// Without scripts, because a build would replace the files that the other tests are loading.
const packed = await run(PACKAGE, "npm", "pack", "--silent", "--ignore-scripts", "--pack-destination", project);
const tarball = join(project, packed.trim());
write(project, { "package.json": "{}" });
await install(project);

test("package has the licence, and no dependencies", () => {
  const installed = (name) => readFileSync(join(project, "node_modules/quorate-client", name), "utf8");
  assert.equal(installed("LICENSE"), readFileSync(join(REPOSITORY, "LICENSE"), "utf8"));
  assert.deepEqual(
    Object.keys(JSON.parse(installed("package.json"))).filter((key) => /dependencies/i.test(key)),
    ["devDependencies"],
  );
  assert.doesNotMatch(readFileSync(join(PACKAGE, "package-lock.json"), "utf8"), /"resolved"/);
});

test("import and require have types without @types/node, and the same classes", async () => {
  write(project, {
    "required.cts": `import { Client } from "quorate-client";
      export const failure = new Client("${node.url}").check("a", { hits: 0.5 }).catch((error: unknown) => error);`,
    "imported.mts": `import { Client, InvalidArgumentError } from "quorate-client";
      import { failure } from "./required.cjs";
      console.log((await failure) instanceof InvalidArgumentError);
      // @ts-expect-error
      () => new Client("${node.url}", { onUnavailable: "maybe" });
      // Neither the idle connection nor the renewal may keep the process alive.
      export const open = await new Client("${node.url}").reserve("open");`,
  });
  await tsc("imported.mts");
  assert.equal(await run(project, "node", "imported.mjs"), "true\n");
});

test("examples compile", async () => {
  for (const name of ["@hono", "@types", "express", "fastify", "hono"]) {
    symlinkSync(join(PACKAGE, "node_modules", name), join(project, "node_modules", name));
  }
  cpSync(join(PACKAGE, "test/types"), project, { recursive: true });
  const files = {
    "express.mts": express,
    "hono.mts": hono,
    "route.mts": route,
    "fastify.mts": fastify,
    "steps.mts": steps.join("\n"),
    "billing.mts": blocks(BILLING, "ts").join("\n"),
    "readme.mts": blocks(README, "ts").join("\n"),
  };
  for (const { version, programs, commit, oldBlocks } of releases) {
    // Its types, for `released-VERSION.mts`.
    const archive = `git archive ${commit}:client/typescript/src --prefix ${version}/`;
    await run(REPOSITORY, "sh", "-c", `${archive} | tar -x -C "$0"`, project);
    // These sources were written for other options of the compiler, and only their declarations matter.
    await run(join(project, version), "sh", "-c", "sed -i '1i // @ts-nocheck' *.ts");
    const examples = oldBlocks("ts");
    for (const name of programs) files[`${name}-${version}.mts`] = examples.shift();
    files[`steps-${version}.mts`] = examples.join("\n");
  }
  write(project, files);
  const libraries = ["--lib", "es2023,es2024.string,dom", "--skipLibCheck"];
  const releasedTypes = releases.map(({ version }) => `released-${version}.mts`);
  await tsc(...libraries, "frameworks.mts", ...releasedTypes, ...Object.keys(files));
});

test("examples print what the guide and the README show", async () => {
  write(project, { "api.yaml": blocks(GUIDE, "yaml")[0], "certs/ca.crt": secure.ca, "secrets/token": secure.token });
  for (const command of blocks(GUIDE, "sh")) await run(project, "sh", "-c", command);
  assert.equal(await run(project, "node", "steps.mts"), blocks(GUIDE, "text").join(""));
  assert.equal(await run(project, "node", "readme.mts"), blocks(README, "text").join(""));
});

test("examples print what the billing guide shows", async () => {
  write(project, { "budget.yaml": blocks(BILLING, "yaml")[0] });
  for (const command of blocks(BILLING, "sh")) await run(project, "sh", "-c", command);
  assert.equal(await run(project, "node", "billing.mts"), blocks(BILLING, "text").join(""));
});

for (const { version, oldBlocks } of releases) {
  test(`examples of ${version} print what their guide showed`, async () => {
    write(project, { "budget.yaml": oldBlocks("yaml")[0] });
    for (const command of oldBlocks("sh")) await run(project, "sh", "-c", command);
    assert.equal(await run(project, "node", `steps-${version}.mjs`), oldBlocks("text").join(""));
  });
  test(`example of ${version} for Express limits its route`, () =>
    assertLimited(project, [`express-${version}.mjs`], "express", "quorate/default"));
}

/** Starts a server with these arguments of `node`, and uses up the policy's quota of 10 requests. */
async function assertLimited(cwd, args, key, policy = "default/api") {
  const server = spawn("node", args, { cwd, env, stdio: ["ignore", "ignore", "inherit"] });
  const exited = once(server, "exit");
  try {
    await eventually("the server listens", async () => {
      const socket = connect(port, "127.0.0.1");
      return once(socket, "connect").then(
        () => socket.destroy(),
        () => false,
      );
    });
    const get = () => fetch(`http://127.0.0.1:${port}/search`, { headers: { "x-api-key": key, connection: "close" } });
    for (let left = 9; left >= 0; left--) {
      const response = await get();
      assert.equal(await response.text(), "found");
      assert.match(response.headers.get("ratelimit"), new RegExp(`^"${policy}/default";r=${left};`));
    }
    const denied = await get();
    assert.deepEqual([denied.status, await denied.json()], [429, { title: "The quota is used up", status: 429 }]);
    assert.ok(denied.headers.has("retry-after"));
  } finally {
    server.kill();
    await exited;
  }
}

test("example for Express limits its route", () => assertLimited(project, ["express.mts"], "express"));
test("example for Fastify limits its route", async () => {
  // It counts by the address too, whose quota the example for Express has used up.
  await new Client(node.url, { timeoutMs: PATIENCE_MS }).check("127.0.0.1", { hits: -10 });
  await assertLimited(project, ["fastify.mts"], "fastify");
});
test("example for Hono limits its route", () => assertLimited(project, ["hono.mts"], "hono"));

test("example for Next.js limits its route", { skip: process.env.NIGHTLY !== "1" && "needs NIGHTLY=1" }, async () => {
  const app = temporaryDirectory();
  cpSync(join(PACKAGE, "test/next"), app, { recursive: true });
  write(app, { "app/search/route.ts": route });
  await run(app, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund");
  await install(app);
  await run(app, "node", "node_modules/.bin/next", "build");
  await assertLimited(app, ["node_modules/.bin/next", "start", "--hostname", "127.0.0.1", "--port", `${port}`], "next");
});
