# A Rails application whose users sign in with Devise. Each response that reads the session renews its cookie.
require "logger"
require "rails"
require "action_controller/railtie"
require "active_model"
require "devise"

class Shop < Rails::Application
  config.root = __dir__
  config.eager_load = false
  config.secret_key_base = "for tests"
  config.logger = Logger.new($stderr)
  config.hosts.clear
end

# A user needs no database here, because its name is its id.
User = Struct.new(:id) do
  include ActiveModel::Validations
  extend ActiveModel::Callbacks
  define_model_callbacks :validation
  extend Devise::Models
  devise

  def self.serialize_into_session(user) = [user.id]
  def self.serialize_from_session(id) = new(id)
end
Shop.initialize!

Shop.routes.draw do
  devise_for :users, skip: :all
  get "/login", to: "shop#login"
  get "/news", to: "shop#news"
  post "/charges", to: "shop#charge"
  get "/whoami", to: "whoami#show"
end
Devise.configure_warden!

class ShopController < ActionController::Base
  def login
    sign_in User.new(params[:user])
    head :ok
  end

  def news
    render plain: current_user.id
  end

  def charge
    render plain: "#{current_user.id} #{SecureRandom.uuid}", status: :created
  end
end

# EXAMPLE whoami/devise.rb

Rack::Handler::WEBrick.run(Shop, Host: "127.0.0.1", Port: ENV["PORT"])
