#!/usr/bin/env ruby
# frozen_string_literal: true

# A producer, a tail and a worker for weir, with only the standard library.
#
#   export WEIR_URLS=http://node1:3000,http://node2:3000    # and WEIR_TOKEN, if access is on
#   ./orders.rb produce order-7 '{"item":"eggs"}'
#   ./orders.rb tail orders.cursor
#   ./orders.rb work

require 'json'
require 'net/http'
require 'openssl'
require 'securerandom'

# Sends requests to one node, and moves on to the next when it fails.
class Cluster
  class Refused < StandardError; end
  class Conflict < Refused; end
  class NodeFailed < StandardError; end

  FAILURES = [NodeFailed, EOFError, SocketError, Timeout::Error, OpenSSL::SSL::SSLError,
              Net::HTTPBadResponse, Net::HTTPHeaderSyntaxError, JSON::ParserError,
              Errno::ECONNREFUSED, Errno::ECONNRESET, Errno::EHOSTUNREACH, Errno::ENETUNREACH,
              Errno::EADDRNOTAVAIL].freeze
  # By default, Net::HTTP would repeat a broken GET with its old cursor.
  OPTIONS = { open_timeout: 5, read_timeout: 20, max_retries: 0 }.freeze

  def initialize(urls, token)
    @nodes = urls.map { |url| URI(url) }
    @headers = token ? { 'Authorization' => "Bearer #{token}" } : {}
  end

  # A failed request may have had its effect, so the block must be safe to repeat.
  def with_failover(attempts: nil)
    (1..attempts).each do |attempt|
      return yield
    rescue *FAILURES => e
      raise if attempt == attempts

      warn "#{@nodes.first} failed: #{e.message}"
      @nodes.rotate!
      sleep 1
    end
  end

  def call(method, path, body, headers = {})
    request = method.new(path, { 'Content-Type' => 'application/json', **@headers, **headers })
    request.body = body
    JSON.parse(perform(request, &:read_body).body)
  end

  def follow(path)
    buffer = ''.b
    perform(Net::HTTP::Get.new(path, @headers)) do |response|
      response.read_body do |chunk|
        buffer << chunk
        yield JSON.parse(buffer.slice!(0..buffer.index("\n"))) while buffer.include?("\n")
      end
    end
    raise NodeFailed, 'the stream ended'
  end

  private

  def perform(request)
    node = @nodes.first
    Net::HTTP.start(node.hostname, node.port, use_ssl: node.scheme == 'https', **OPTIONS) do |http|
      http.request(request) { |response| yield checked(response) }
    end
  end

  def checked(response)
    case response.code.to_i
    when 200..299 then response
    when 409 then raise Conflict, response.body
    when 300..499, 501 then raise Refused, response.body
    else raise NodeFailed, response.body
    end
  end
end

# The key makes repeats safe: the cluster stores only the first request that has it.
def produce(cluster, key, data)
  attempts = 0
  headers = { 'Idempotency-Key' => URI.encode_www_form_component(key) }
  cluster.with_failover(attempts: 10) do
    attempts += 1
    puts cluster.call(Net::HTTP::Post, '/events/orders', data, headers)['id']
  end
rescue Cluster::Refused, *Cluster::FAILURES => e
  abort "not stored: #{e.message}" if attempts == 1 # a later refusal does not undo earlier attempts
  abort "perhaps stored, so produce again with the same key: #{e.message}"
end

# Saves the cursor after it has shown an event, so a crash may repeat that event but skips none.
def tail(cluster, cursor_file)
  cluster.with_failover do
    from = "&from=#{File.read(cursor_file).strip}" if File.exist?(cursor_file)
    cluster.follow("/events/orders?follow&cursors&heartbeat=5s&on-gone=continue#{from}") do |line|
      show(line)
      next unless line['cursor']

      File.write("#{cursor_file}.new", line['cursor'])
      File.rename("#{cursor_file}.new", cursor_file)
    end
  end
end

def show(line)
  case line['mark']
  when nil then puts line.slice('id', 'data', 'data_base64').to_json
  when 'gone' then warn "events are gone: #{line.to_json}"
  when 'error' then raise Cluster::NodeFailed, line['detail']
  end
end

def work(cluster)
  options = { namespace: ['/orders'] }
  cluster.with_failover { cluster.call(Net::HTTP::Put, '/subscriptions/pack', options.to_json) }
  loop do
    # If the answer is lost, a repeat with the same `request` gets the same job.
    batch = post(cluster, 'next', wait: '10s', request: SecureRandom.uuid)
    warn "events are gone: #{batch['gone'].to_json}" if batch['gone']
    batch['events'].each { |job| post(cluster, pack(job) ? 'ack' : 'nack', leases: [job['lease']]) }
  rescue Cluster::Conflict => e
    warn "the job may come again: #{e.message}"
  end
end

def post(cluster, verb, body)
  path = "/subscriptions/pack/#{verb}"
  cluster.with_failover { cluster.call(Net::HTTP::Post, path, body.to_json) }
end

# A job can come twice. If it needs more than its lease of 30 s, post the lease to `extend`.
def pack(job)
  puts "packed #{JSON.parse(job.fetch('data')).fetch('item').to_json}"
  true
rescue StandardError => e
  warn "attempt #{job['attempt']} at #{job['id']} failed: #{e.message.dump}"
  false
end

$stdout.sync = true
cluster = Cluster.new(ENV.fetch('WEIR_URLS', 'http://localhost:3000').split(','),
                      ENV.fetch('WEIR_TOKEN', nil))
begin
  case ARGV
  in ['produce', key, data] then produce(cluster, key, data)
  in ['tail', cursor_file] then tail(cluster, cursor_file)
  in ['work'] then work(cluster)
  else abort 'usage: orders.rb produce KEY DATA | tail CURSOR_FILE | work'
  end
rescue Cluster::Refused => e
  abort e.message
end
