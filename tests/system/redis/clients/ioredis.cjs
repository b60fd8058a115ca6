// ioredis.cjs URL KEY [CA]: runs the commands that ../libraries.rs describes, and prints their replies.
const { readFileSync } = require("node:fs");
const { Redis, ReplyError } = require("ioredis");

function printCountAndFlag(replies) {
  const [count, flag] = replies.map(([error, value]) => {
    if (error) throw error;
    return value;
  });
  console.log(`${count} ${flag === 1}`);
}

async function main(url, key, ca) {
  const client = ca ? new Redis(url, { tls: { ca: readFileSync(ca) } }) : new Redis(url);
  // Otherwise it would connect again and again.
  client.on("error", (error) => {
    console.error(error);
    process.exit(1);
  });
  console.log(`${await client.incr(key)}`);
  printCountAndFlag(await client.pipeline().incrby(key, 5).expire(key, 3600).exec());
  printCountAndFlag(await client.multi().incr(key).expire(key, 3600, "NX").exec());
  await client.eval("return 1", 0).catch((error) => console.log(error instanceof ReplyError ? "refused" : error));
  const [value, missing] = await client.mget(key, "missing");
  console.log(`${value} ${missing === null}`);
  await client.quit();
}

main(...process.argv.slice(2));
