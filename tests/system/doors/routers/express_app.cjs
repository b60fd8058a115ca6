// Serves one route with Express, for spellings.rs. Arguments: the address and the port.
const express = require("express");

const [address, port] = process.argv.slice(2);
const app = express();
// Otherwise it logs a stack trace for each invalid escape.
app.set("env", "test");
app.get("/users/:id/export", (_request, response) => response.status(202).end());
app.listen(Number(port), address);
