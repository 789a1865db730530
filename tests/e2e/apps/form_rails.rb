# A Rails form with a CSRF token. Rails refuses a bad token and a bad form with 422.
require "logger"
require "rails"
require "action_controller/railtie"

class Orders < Rails::Application
  config.root = __dir__
  config.eager_load = false
  config.secret_key_base = "for tests"
  config.logger = Logger.new($stderr)
  config.hosts.clear
  config.consider_all_requests_local = true
end
Orders.initialize!
Orders.routes.draw { resources :orders }

class OrdersController < ActionController::Base
  protect_from_forgery with: :exception

  def index
    render plain: form_authenticity_token
  end

  def create
    return render plain: "no number", status: :unprocessable_entity unless params[:amount].match?(/\A\d+\z/)
    render plain: SecureRandom.uuid, status: :created
  end
end

Rack::Handler::WEBrick.run(Orders, Host: "127.0.0.1", Port: ENV["PORT"])
