# rails.rb URL: counts as Rails' `rate_limit` does, and prints a word for each request.

require "active_support"
require "active_support/cache"
require "active_support/notifications"

LIMIT = 3

store = ActiveSupport::Cache.lookup_store(:redis_cache_store, url: ARGV[0])
(2 * LIMIT).times do
  count = store.increment("rate-limit:sessions:alice", 1, expires_in: 3600)
  puts count && count > LIMIT ? "denied" : "admitted"
end
