# A Rails application whose session, kept in its cookie, changes with each charge.
require "logger"
require "rails"
require "action_controller/railtie"

class Shop < Rails::Application
  config.root = __dir__
  config.eager_load = false
  config.secret_key_base = "for tests"
  config.logger = Logger.new($stderr)
  config.hosts << "gateway"
end
Shop.initialize!

Shop.routes.draw do
  get "/login", to: "shop#login"
  post "/charges", to: "shop#charge"
  get "/whoami", to: "whoami#show"
end

class ShopController < ActionController::Base
  def login
    session[:user_id] = params[:user]
    head :ok
  end

  def charge
    session[:last] = SecureRandom.uuid
    render plain: session[:last], status: :created
  end
end

# EXAMPLE whoami/rails.rb

Rack::Handler::WEBrick.run(Shop, Host: "127.0.0.1", Port: ENV["PORT"])
