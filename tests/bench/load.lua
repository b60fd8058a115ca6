-- The load of `make bench`, for wrk. Arguments: the kind of request, the prefix of keys, their number, and the first.
--
-- All requests are created before the first is sent, so that the load generator uses little processor time during the
-- measurement. Consecutive requests have distant keys, so that they are not neighbours in the table of counters.

local PER_BATCH = 100
local STEP = 7919 -- a prime, so that all keys are used for any round number of them

local requests = {}
local count = 0
local at = 0

local function check(key, more)
  return '{"descriptors":[[{"key":"client_id","value":"' .. key .. '"}]]' .. (more or "") .. "}"
end

-- Creates a request with the keys that `next_key` returns.
local make = {
  increment = function(next_key)
    return wrk.format("POST", "/rate/increment?client_id=" .. next_key())
  end,
  check = function(next_key)
    return wrk.format("GET", "/rate/check?client_id=" .. next_key())
  end,
  hits = function(next_key)
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, check(next_key()))
  end,
  costs = function(next_key)
    local body = check(next_key(), ',"costs":{"input":4000,"output":500,"usd":63600}')
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, body)
  end,
  proxied = function(next_key)
    return wrk.format("GET", "/", { ["X-Client-Id"] = next_key() })
  end,
  throttle = function(next_key)
    local body = '{"key":"' .. next_key() .. '","max_burst":1000000000,"count_per_period":1000000000,"period":86400}'
    return wrk.format("POST", "/throttle", { ["Content-Type"] = "application/json" }, body)
  end,
  batch = function(next_key)
    local checks = {}
    for i = 1, PER_BATCH do
      checks[i] = check(next_key())
    end
    local body = '{"checks":[' .. table.concat(checks, ",") .. "]}"
    return wrk.format("POST", "/v1/check", { ["Content-Type"] = "application/json" }, body)
  end,
}

-- Formats only one request for each length of key, because wrk.format is slow and every measurement waits for it.
local templates = {}
local function with_key(kind, key)
  if not templates[#key] then
    templates[#key] = { make[kind](function() return ("@"):rep(#key) end):match("^(.-)@+(.*)$") }
  end
  return templates[#key][1] .. key .. templates[#key][2]
end

function init(arguments)
  local kind, prefix, keys, first = arguments[1], arguments[2], tonumber(arguments[3]), tonumber(arguments[4])
  local key = first % keys
  local function next_key()
    key = (key + STEP) % keys
    return prefix .. key
  end
  -- Every key is used once before the first is used again.
  count = kind == "batch" and math.ceil(keys / PER_BATCH) or keys
  for i = 1, count do
    requests[i] = kind == "batch" and make.batch(next_key) or with_key(kind, next_key())
  end
end

function request()
  at = at % count + 1
  return requests[at]
end

-- Prints the line that the benchmark parses.
function done(summary)
  local errors = summary.errors
  local failed = errors.connect + errors.read + errors.write + errors.timeout
  io.write(string.format("counted requests=%d microseconds=%d refused=%d failed=%d\n",
    summary.requests, summary.duration, errors.status, failed))
end
